import {
  type Gap,
  type Json,
  type Message,
  type MessageFile,
  type Relations,
  tallyReactions,
  type UnsentMessage,
} from "@roomkeeper/client";
import { useUnsent } from "@roomkeeper/react";
import { memo, type ReactNode, useState } from "react";

import { size } from "../ui/numbers.js";
import { clock, exactly, iso } from "../ui/time.js";
import { MessageEditor } from "./message-editor.js";
import { oneLine, plainText, readableText } from "./text.js";
import "./message-row.css";

interface MessageRowProps {
  /** An item of the log, or a window's message with its relations. */
  readonly message: Message & Partial<Relations>;
  /** It stands below the name of the message before it. */
  readonly isFollowing: boolean;
  readonly edit: (id: string, data: Json) => void;
  readonly redact: (id: string) => void;
}

/** A message. Its place in the room stands at its side; until it has one, how far it is. */
export const MessageRow = memo(function MessageRow({ message, isFollowing, edit, redact }: MessageRowProps): ReactNode {
  const { id, state, from, own, time, data, offset, edited, change, parts, progress, files, latestReactions } = message;
  const [isEditing, setEditing] = useState(false);
  const remove = () => {
    if (window.confirm(`Delete this message of ${from}, for everybody? Its content cannot be restored.`)) {
      redact(id);
    }
  };
  return (
    <article className="message" data-state={state} data-following={isFollowing || undefined}>
      {!isFollowing && <Head from={from} own={own} time={time} />}
      <span className="message-place" title={state === "stored" ? `Message ${offset} of this room, ${exactly(time)}` : undefined}>
        {state === "stored" ? offset : <Mark state={state} />}
      </span>
      <div className="message-body">
        {isEditing ? (
          <MessageEditor data={data} onSave={(next) => edit(id, next)} onClose={() => setEditing(false)} />
        ) : (
          <>
            <Data data={data} text={parts ? readableText(message) : plainText(data)} />
            {progress && progress !== "ended" && <span className="message-edited">{progress}</span>}
            {edited !== undefined && (
              <span className="message-edited" title={exactly(edited)}>
                {change && !hasEnded(change) ? "edit not sent yet" : "edited"}
              </span>
            )}
          </>
        )}
        {files && files.length > 0 && <Files files={files} />}
        {latestReactions && <Reactions {...message} latestReactions={latestReactions} />}
        {hasEnded(message) && <Trouble message={message} what="stored" />}
        {change && hasEnded(change) && <Trouble message={change} what={change.action === "edit" ? "edited" : "deleted"} />}
      </div>
      {!isEditing && !hasEnded(message) && (
        <div className="message-actions">
          {own && (
            <button type="button" onClick={() => setEditing(true)}>
              Edit
            </button>
          )}
          <button type="button" className="danger" onClick={remove}>
            Delete
          </button>
        </div>
      )}
    </article>
  );
});

interface RedactedRowProps {
  readonly gap: Gap;
  readonly sender: Pick<Message, "from" | "own" | "time">;
  readonly isFollowing: boolean;
}

/** A message whose content was redacted or erased. */
export function RedactedRow({ gap, sender, isFollowing }: RedactedRowProps): ReactNode {
  return (
    <article className="message" data-state="redacted" data-following={isFollowing || undefined}>
      {!isFollowing && <Head {...sender} />}
      <span className="message-place">{gap.first > 0 ? gap.first : <Mark state="queued" />}</span>
      <p className="message-body message-redacted">{gap.change ? "Deletion not sent yet" : "Message deleted"}</p>
    </article>
  );
}

function Head({ from, own, time }: Pick<Message, "from" | "own" | "time">): ReactNode {
  return (
    <p className="message-head">
      <strong>{from}</strong>
      {own && <span className="hint">you</span>}
      <time dateTime={iso(time)}>{clock(time)}</time>
    </p>
  );
}

/** Only names and sizes: this origin holds tokens, so it opens no upload. */
function Files({ files }: { readonly files: readonly MessageFile[] }): ReactNode {
  return (
    <ul className="message-files" aria-label="Files">
      {files.map((file) => (
        <li key={file.id}>
          <bdi>{file.name}</bdi> <span className="hint">{size(file.size)}</span>
        </li>
      ))}
    </ul>
  );
}

function Reactions(message: Parameters<typeof tallyReactions<Json>>[0]): ReactNode {
  // Most chats send the emoji itself, or an object with that field.
  const tallies = tallyReactions(message, (data) => oneLine((data as { emoji?: Json } | null)?.emoji ?? data));
  return (
    tallies.length > 0 && (
      <ul className="message-reactions" aria-label="Reactions">
        {tallies.map(({ key, count, users }) => (
          <li key={key} title={users.join(", ")}>
            {key} {count}
          </li>
        ))}
      </ul>
    )
  );
}

function Data({ data, text }: { readonly data: Json; readonly text: string | undefined }): ReactNode {
  return text === undefined ? <pre>{JSON.stringify(data, null, 2)}</pre> : <p className="message-text">{text}</p>;
}

const MARKS = { queued: "waiting in the outbox", sending: "being sent", refused: "refused", uncertain: "uncertain" };

function Mark({ state }: { readonly state: keyof typeof MARKS }): ReactNode {
  return <span className="mark" data-state={state} role="img" aria-label={MARKS[state]} title={MARKS[state]} />;
}

function hasEnded({ state }: Message | UnsentMessage): boolean {
  return state === "refused" || state === "uncertain";
}

function Trouble({ message, what }: { readonly message: Message; readonly what: "stored" | "edited" | "deleted" }): ReactNode {
  const { retry, discard } = useUnsent();
  const why =
    message.state === "uncertain"
      ? `It may have been ${what}: the answer never came, and it is too long ago to ask. Sending it again might store it twice.`
      : `Not ${what}: ${message.error?.message ?? "the server refused it"}`;
  return (
    <p className="message-trouble">
      <span>{why}</span>
      <button type="button" onClick={() => retry(message.id)}>
        Send again
      </button>
      <button type="button" onClick={() => void discard(message.id)}>
        Discard
      </button>
    </p>
  );
}
