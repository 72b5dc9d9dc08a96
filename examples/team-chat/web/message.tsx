/** A row of a conversation, and the field that writes or edits a message. */
import type { Message } from "@roomkeeper/client";
import { useClient } from "@roomkeeper/react";
import { type KeyboardEvent, useState } from "react";

import { type Entry, REACTIONS, TEXT_MAX } from "../app/model.ts";
import type app from "../app/team.ts";
import { Avatar, IconButton } from "./parts.tsx";
import type { Row } from "./rows.ts";
import { me, typed } from "./session.ts";

/** One author's messages share a heading while they are less than this far apart. */
const GROUP_MS = 5 * 60_000;
const DAY = new Intl.DateTimeFormat(undefined, { weekday: "long", month: "long", day: "numeric" });
const TIME = new Intl.DateTimeFormat(undefined, { timeStyle: "short" });

interface EditorProps {
  label: string;
  initial?: string;
  onSubmit: (text: string) => void;
  onInput?: (text: string) => void;
  onCancel?: () => void;
}

const focusAtEnd = (field: HTMLTextAreaElement | null) => {
  field?.focus();
  field?.setSelectionRange(field.value.length, field.value.length);
};

export function Editor({ label, initial = "", onSubmit, onInput, onCancel }: EditorProps) {
  const [text, setText] = useState(initial);
  function submit(): void {
    if (!text.trim()) return;
    onSubmit(text.trim());
    setText("");
  }
  function onKeyDown(event: KeyboardEvent): void {
    if (event.key === "Escape") onCancel?.();
    if (event.key !== "Enter" || event.shiftKey || event.nativeEvent.isComposing) return;
    event.preventDefault();
    submit();
  }
  return (
    <div className="editor">
      <textarea
        ref={onCancel ? focusAtEnd : null}
        rows={1}
        maxLength={TEXT_MAX}
        aria-label={label}
        placeholder={label}
        value={text}
        onChange={(event) => setText(event.target.value)}
        onInput={(event) => onInput?.(event.currentTarget.value)}
        onKeyDown={onKeyDown}
      />
      {onCancel && <IconButton icon="close" label="Cancel" onClick={onCancel} />}
      <IconButton icon="send" label={onCancel ? "Save" : "Send"} onClick={submit} />
    </div>
  );
}

/** The state of a message, or of its edit, that the server has not stored. */
function Delivery({ id, state, error }: Pick<Message, "id" | "state" | "error">) {
  const { outbox } = useClient()!;
  if (state === "stored") return null;
  if (state === "queued" || state === "sending") return <small className="pending">Waiting to be sent</small>;
  return (
    <p role="alert">
      {state === "refused" ? "Not sent" : "Possibly not sent"}: {error?.message}{" "}
      <button type="button" onClick={() => outbox.retry(id)}>
        Retry
      </button>{" "}
      <button type="button" onClick={() => outbox.discard(id)}>
        Discard
      </button>
    </p>
  );
}

interface MessageRowProps {
  room: string;
  row: Row;
  previous: Row | undefined;
  isManager: boolean;
}

export function MessageRow({ room: name, row, previous, isManager }: MessageRowProps) {
  const room = useClient()!.room<typeof app, Entry>(typed(name));
  const [isEditing, setEditing] = useState(false);
  const { kind, id, from, time, text, message, reactions, note } = row;
  const isNewDay = !previous || DAY.format(previous.time) !== DAY.format(time);
  const day = isNewDay && <h3>{DAY.format(time)}</h3>;
  if (kind === "notice") {
    return (
      <>
        {day}
        <p className="notice">{text}</p>
      </>
    );
  }

  const hasHeading = isNewDay || previous.kind === "notice" || previous.from !== from || time - previous.time > GROUP_MS;
  const hasReacted = (emoji: string) => reactions?.get(emoji)?.has(me) ?? false;
  const react = (emoji: string) => room.send({ type: "react", emoji, isOn: !hasReacted(emoji) }, { ref: id, unread: false });
  function save(edited: string): void {
    if (edited !== text) room.edit(id, { type: "say", text: edited });
    setEditing(false);
  }

  return (
    <>
      {day}
      {/* A tap focuses the message, which shows its actions where nothing can hover. */}
      <article className={kind} tabIndex={-1}>
        {hasHeading && (
          <header>
            <Avatar user={from} /> <b>{from}</b> <time>{TIME.format(time)}</time>
          </header>
        )}
        {isEditing && message ? (
          <Editor label="Edit message" initial={text} onSubmit={save} onCancel={() => setEditing(false)} />
        ) : (
          <p className="body" dir="auto">
            {text} {message?.edited !== undefined && <small>(edited)</small>}
          </p>
        )}
        {[...(reactions ?? [])].map(([emoji, users]) => (
          <button
            key={emoji}
            type="button"
            className="reaction"
            title={[...users].join(", ")}
            aria-pressed={hasReacted(emoji)}
            onClick={() => react(emoji)}
          >
            {emoji} {users.size}
          </button>
        ))}
        {note && <small>{note}</small>}
        {kind === "streaming" && (
          <button type="button" onClick={() => room.send({ type: "stop", call: id }, { unread: false })}>
            Stop
          </button>
        )}
        {message && <Delivery {...(message.state === "stored" ? (message.change ?? message) : message)} />}
        {message && !isEditing && (
          <div className="actions">
            {REACTIONS.map((emoji) => (
              <button key={emoji} type="button" className="quiet" aria-label={`React with ${emoji}`} onClick={() => react(emoji)}>
                {emoji}
              </button>
            ))}
            {message.own && <IconButton icon="edit" label="Edit" onClick={() => setEditing(true)} />}
            {(message.own || isManager) && (
              <IconButton icon="delete" label="Delete" onClick={() => confirm("Delete this message for everybody?") && room.redact(id)} />
            )}
          </div>
        )}
      </article>
    </>
  );
}
