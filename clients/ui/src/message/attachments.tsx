/** A message's files. Each has its final height before any of its bytes arrive, so the list does not jump. */
import type { MessageFile } from "@roomkeeper/client";
import { useConnection, useFileSource, useFileUrl } from "@roomkeeper/react";
import { type CSSProperties, useEffect, useState } from "react";

import { useChat } from "../context.js";
import { Dialog } from "../dialog.js";
import { Icon } from "../parts.js";
import { kindOf, shapeOf } from "./files.js";

interface FileProps {
  room: string;
  file: MessageFile;
  tabIndex: number;
}

function Download({ room, file, tabIndex, note }: FileProps & { note?: string | undefined }) {
  const { texts, formats } = useChat();
  const { url, error } = useFileUrl(room, file.id);
  const isOnline = useConnection().status === "online";
  const remark = !url && !isOnline ? texts.fileOffline : error ? texts.fileUnavailable : note;
  // Browsers ignore the attribute `download` for another origin, such as a node's.
  const href = url && (url.startsWith("blob:") ? url : `${url}&download=1`);
  return (
    <a className="rk-file" href={href} download={file.name} target="_blank" rel="noreferrer" title={file.name} tabIndex={tabIndex}>
      <Icon name="download" />
      <span>
        <span className="rk-unseen">{`${texts.download} `}</span>
        <bdi>{file.name}</bdi> <small title={remark}>{[formats.size(file.size), remark].filter(Boolean).join(", ")}</small>
      </span>
    </a>
  );
}

function Image({ room, id, name }: { room: string; id: string; name: string }) {
  const { texts } = useChat();
  const { ref, error } = useFileSource(room, id);
  const isOnline = useConnection().status === "online";
  return (
    <>
      <img ref={ref} alt={name} hidden={error !== undefined} />
      {error && (
        <small>
          <bdi>{name}</bdi> <span>{isOnline ? texts.cannotShow : texts.fileOffline}</span>
        </small>
      )}
    </>
  );
}

/** The full picture has its own entry in the history, so that Back closes it and stays in the conversation. */
function Picture({ room, file, tabIndex }: FileProps) {
  const [isOpen, setOpen] = useState(false);
  useEffect(() => {
    if (!isOpen) return;
    const hide = () => setOpen(false);
    addEventListener("popstate", hide);
    return () => removeEventListener("popstate", hide);
  }, [isOpen]);

  function open(): void {
    history.pushState({ ...history.state, chatBehind: undefined, chatPicture: file.id }, "");
    setOpen(true);
  }

  function close(): void {
    setOpen(false);
    if (history.state?.chatPicture === file.id) history.back();
  }

  return (
    <>
      <button
        type="button"
        className="rk-picture"
        style={{ "--_rk-shape": shapeOf(file) } as CSSProperties}
        tabIndex={tabIndex}
        aria-haspopup="dialog"
        onClick={open}
      >
        <Image room={room} id={file.thumbnail ?? file.id} name={file.name} />
      </button>
      {isOpen && (
        <Dialog title={file.name} onClose={close}>
          <div className="rk-full-picture">
            <Image room={room} id={file.id} name={file.name} />
          </div>
          <Download room={room} file={file} tabIndex={0} />
        </Dialog>
      )}
    </>
  );
}

function Player({ kind: Media, ...props }: FileProps & { kind: "audio" | "video" }) {
  const { room, file, tabIndex } = props;
  const { texts } = useChat();
  const { ref, error } = useFileSource(room, file.id);
  return (
    <div className="rk-player">
      <Media
        ref={ref}
        controls
        preload="metadata"
        aria-label={file.name}
        tabIndex={tabIndex}
        {...(Media === "video" && { playsInline: true })}
      />
      <Download {...props} note={error && texts.cannotPlay} />
    </div>
  );
}

function Attachment(props: FileProps) {
  const kind = kindOf(props.file);
  if (kind === "picture") return <Picture {...props} />;
  return kind === "other" ? <Download {...props} /> : <Player {...props} kind={kind} />;
}

export function Attachments({ files, ...props }: Omit<FileProps, "file"> & { files: readonly MessageFile[] }) {
  return (
    <div className="rk-attachments">
      {files.map((file) => (
        <Attachment key={file.id} file={file} {...props} />
      ))}
    </div>
  );
}
