import type { Json } from "@roomkeeper/client";
import { type FormEvent, type KeyboardEvent, type ReactNode, useEffect, useRef, useState } from "react";

import { LONGEST, plainText, toData } from "./text.js";
import "./message-editor.css";

interface MessageEditorProps {
  readonly data: Json;
  readonly onSave: (data: Json) => void;
  readonly onClose: () => void;
}

/** Edits a message in its place. Enter saves, Escape cancels. */
export function MessageEditor({ data, onSave, onClose }: MessageEditorProps): ReactNode {
  const before = plainText(data) ?? JSON.stringify(data);
  const [text, setText] = useState(before);
  const field = useRef<HTMLTextAreaElement>(null);
  useEffect(() => {
    field.current?.focus();
    field.current?.setSelectionRange(LONGEST, LONGEST);
  }, []);
  // An object with `text` keeps its other fields.
  const isWrapped = typeof data === "object" && plainText(data) !== undefined;
  const next: ReturnType<typeof toData> = isWrapped ? { data: { ...data, text: text.trim() } as Json } : toData(text.trim());

  const save = (event: FormEvent) => {
    event.preventDefault();
    if (text.trim() !== "") {
      if (text !== before) onSave(next.data);
      onClose();
    }
  };
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.nativeEvent.isComposing) return;
    if (event.key === "Escape") onClose();
    if (event.key === "Enter" && !event.shiftKey) save(event);
  };
  return (
    <form className="message-editor" onSubmit={save}>
      <textarea
        ref={field}
        value={text}
        maxLength={LONGEST}
        aria-label="New content"
        onChange={(event) => setText(event.target.value)}
        onKeyDown={onKeyDown}
      />
      {next.hint !== undefined && <p className="hint">{next.hint}</p>}
      <button type="submit" className="primary" disabled={text.trim() === ""}>
        Save
      </button>
      <button type="button" onClick={onClose}>
        Cancel
      </button>
    </form>
  );
}
