/** The field for a new message, with the files that the user has chosen, pasted or dropped. */
import { RoomkeeperError } from "@roomkeeper/client";
import { type ClipboardEvent, useEffect, useRef, useState } from "react";

import { reasonOf } from "./content.ts";
import { useDrop } from "./drop.ts";
import { Editor, type EditorProps } from "./editor.tsx";
import { describeSize, isPicture } from "./files.ts";
import { Icon, IconButton, Problem } from "./parts.tsx";
import { UnsavedNotice } from "./unsaved.tsx";

/** Roomkeeper's limit. */
const FILES_MAX = 10;

interface Chosen {
  key: number;
  file: File;
}

let nextKey = 0;

function Preview({ file, onRemove }: { file: File; onRemove: () => void }) {
  const [url, setUrl] = useState<string>();
  useEffect(() => {
    // A `blob:` URL has the page's origin. That of an SVG would run its script when opened in a tab.
    if (!isPicture(file.type)) return;
    const created = URL.createObjectURL(file);
    setUrl(created);
    return () => URL.revokeObjectURL(created);
  }, [file]);
  return (
    <li className="file" title={file.name}>
      {url ? <img src={url} alt="" onError={() => setUrl(undefined)} /> : <Icon name="attach" />}
      <span>
        <bdi>{file.name}</bdi> <small>{describeSize(file.size)}</small>
      </span>
      <IconButton icon="close" label={`Remove ${file.name}`} onClick={onRemove} />
    </li>
  );
}

interface ComposerProps extends Pick<EditorProps, "field" | "label" | "initial" | "users" | "onInput" | "onUp"> {
  /** If it throws a `RoomkeeperError`, the text and the files stay. */
  onSend: (text: string, files: File[]) => void;
}

export function Composer({ onSend, ...editor }: ComposerProps) {
  const [chosen, setChosen] = useState<Chosen[]>([]);
  const [problem, setProblem] = useState("");
  const picker = useRef<HTMLInputElement>(null);
  const isDragging = useDrop(picker, (files, hasFolder) => {
    attach(files);
    if (hasFolder) setProblem("A folder cannot be attached. Choose its files instead.");
  });

  function attach(files: File[]): void {
    const all = [...chosen, ...files.map((file) => ({ key: nextKey++, file }))];
    setChosen(all.slice(0, FILES_MAX));
    setProblem(all.length > FILES_MAX ? `A message has at most ${FILES_MAX} files. The others were left out.` : "");
    focusField();
  }

  function remove(removed: Chosen): void {
    setChosen(chosen.filter((one) => one !== removed));
    setProblem("");
    focusField();
  }

  /** On a touch screen, the keyboard would cover the messages. */
  function focusField(): void {
    if (!matchMedia("(pointer: coarse)").matches) editor.field.current?.focus();
  }

  function onPaste(event: ClipboardEvent): void {
    const { files, types } = event.clipboardData;
    // Office programs add a picture of the text that they copy.
    if (files.length === 0 || (types.includes("text/plain") && types.includes("text/html"))) return;
    event.preventDefault();
    attach([...files]);
  }

  function submit(text: string): boolean {
    const files = chosen.map(({ file }) => file);
    try {
      onSend(text, files);
    } catch (error) {
      if (!(error instanceof RoomkeeperError)) throw error;
      setProblem(`Not sent: ${reasonOf(error, files)}`);
      return false;
    }
    setChosen([]);
    setProblem("");
    return true;
  }

  return (
    <>
      {isDragging && <p className="drop">Drop files to attach them</p>}
      <Problem>{problem}</Problem>
      <UnsavedNotice />
      <div aria-live="polite">
        {chosen.length > 0 && (
          <ul className="chosen" aria-label="Files to send">
            {chosen.map((one) => (
              <Preview key={one.key} file={one.file} onRemove={() => remove(one)} />
            ))}
          </ul>
        )}
      </div>
      <Editor {...editor} mayBeEmpty={chosen.length > 0} onSubmit={submit} onPaste={onPaste}>
        <IconButton icon="attach" label="Attach files" onClick={() => picker.current!.click()} />
      </Editor>
      <input
        ref={picker}
        type="file"
        multiple
        hidden
        onChange={({ target }) => {
          attach([...target.files!]);
          // Choosing the same file again must also be a change.
          target.value = "";
        }}
      />
    </>
  );
}
