/** A message's files. Each has its final height before any of its bytes arrive, so the list does not jump. */
import type { MessageFile } from "@roomkeeper/client";
import { useConnection, useFileUrl } from "@roomkeeper/react";
import { type SyntheticEvent, useRef, useState } from "react";

import { describeSize, kindOf, shapeOf } from "./files.ts";
import { Dialog, Icon } from "./parts.tsx";

interface FileProps {
  room: string;
  file: MessageFile;
  tabIndex: number;
}

/** A URL for an element that loads it. After `fail`, it counts as broken until the URL or the connection changes. */
function useSource(room: string, id: string) {
  const { url, error } = useFileUrl(room, id);
  const attempt = `${url} ${useConnection().status}`;
  const [failed, setFailed] = useState<string>();
  if (failed !== undefined && failed !== attempt) setFailed(undefined);
  return { url, isBroken: error !== undefined || failed === attempt, fail: () => setFailed(attempt) };
}

function Download({ room, file, tabIndex, note }: FileProps & { note?: string | undefined }) {
  const { url, error } = useFileUrl(room, file.id);
  const isOnline = useConnection().status === "online";
  const remark = error ? `not available: ${error.message}` : url || isOnline ? note : "needs a connection";
  // Browsers ignore the attribute `download` for another origin, such as a node's.
  const href = url && (url.startsWith("blob:") ? url : `${url}&download=1`);
  return (
    <a className="file" href={href} download={file.name} target="_blank" rel="noreferrer" title={file.name} tabIndex={tabIndex}>
      <Icon name="download" />
      <span>
        <span className="unseen">Download </span>
        <bdi>{file.name}</bdi> <small title={remark}>{[describeSize(file.size), remark].filter(Boolean).join(", ")}</small>
      </span>
    </a>
  );
}

function Image({ room, id, name }: { room: string; id: string; name: string }) {
  const { url, isBroken, fail } = useSource(room, id);
  if (url && !isBroken) return <img src={url} alt={name} onError={fail} />;
  return (
    <small>
      <bdi>{name}</bdi> {isBroken && "cannot be shown"}
    </small>
  );
}

function Picture({ room, file, tabIndex }: FileProps) {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button
        type="button"
        className="picture"
        style={{ aspectRatio: shapeOf(file) }}
        tabIndex={tabIndex}
        aria-haspopup="dialog"
        onClick={() => setOpen(true)}
      >
        <Image room={room} id={file.thumbnail ?? file.id} name={file.name} />
      </button>
      {isOpen && (
        <Dialog title={file.name} onClose={() => setOpen(false)}>
          <div className="full-picture">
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
  const { url, isBroken, fail } = useSource(room, file.id);
  // A renewed URL would restart the playback, so the player keeps the old one until that fails.
  const [kept, setKept] = useState<string>();
  const interruption = useRef<{ time: number; isPaused: boolean }>(undefined);
  const source = isBroken ? undefined : (kept ?? url);

  function onError({ currentTarget: { currentTime, paused } }: SyntheticEvent<HTMLMediaElement>): void {
    interruption.current ??= { time: currentTime, isPaused: paused };
    if (source === url) fail();
    setKept(undefined);
  }

  function resume({ currentTarget: media }: SyntheticEvent<HTMLMediaElement>): void {
    if (!interruption.current) return;
    media.currentTime = interruption.current.time;
    if (!interruption.current.isPaused) media.play().catch(console.error);
    interruption.current = undefined;
  }

  return (
    <div className="player">
      <Media
        src={source}
        controls
        preload="metadata"
        aria-label={file.name}
        tabIndex={tabIndex}
        onPlay={() => setKept(source)}
        onError={onError}
        onLoadedMetadata={resume}
        {...(Media === "video" && { playsInline: true })}
      />
      <Download {...props} note={isBroken ? "cannot be played" : undefined} />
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
    <div className="attachments">
      {files.map((file) => (
        <Attachment key={file.id} file={file} {...props} />
      ))}
    </div>
  );
}
