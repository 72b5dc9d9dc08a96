/** A row of a conversation or a thread. */
import type { Message, WindowItem } from "@roomkeeper/client";
import { useClient } from "@roomkeeper/react";
import { type KeyboardEvent, memo, useEffect, useRef, useState } from "react";

import { type Entry, mentions, REACTIONS } from "../app/model.ts";
import { type Content, contentOf, reactionsOf } from "./content.ts";
import { Editor, focusAtEnd } from "./editor.tsx";
import { Avatar, Icon, IconButton, Problem } from "./parts.tsx";
import { addressOf, goTo, PlaceLink } from "./place.tsx";
import { me, useAction, useRoom } from "./session.ts";
import { Text } from "./text.tsx";

/** One author's messages share a heading while they are less than this far apart. */
const GROUP_MS = 5 * 60_000;
const DAY = new Intl.DateTimeFormat(undefined, { dateStyle: "full" });
const TIME = new Intl.DateTimeFormat(undefined, { timeStyle: "short" });

/** What all rows of a list have in common. */
export interface Scope {
  room: string;
  /** Set if the list shows the thread of this message. */
  thread: string | undefined;
  users: string[];
  isManager: boolean;
  focusComposer: () => void;
}

interface RowProps {
  scope: Scope;
  item: WindowItem<Entry>;
  previous: WindowItem<Entry> | undefined;
  /** Only the active row and its controls are in the tab order. */
  isActive: boolean;
  isLinked: boolean;
  isFirstUnread: boolean;
}

const threadOf = (item: WindowItem<Entry> | undefined) => (item?.kind === "message" ? item.ref : undefined);
const countReplies = (count: number) => (count === 1 ? "1 reply" : `${count} replies`);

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

/** A reply, as its conversation shows it. A room has one read position, so everything that counts as unread appears in one list. */
function ReplyLine({ scope, item, previous, content, isActive }: RowProps & { content: Content }) {
  const isFirst = threadOf(previous) !== threadOf(item);
  const place = { room: scope.room, thread: threadOf(item), message: item.kind === "message" && item.offset ? item.id : undefined };
  return (
    <PlaceLink
      to={place}
      className={mentions(content.text, me) ? "reply mentioned" : "reply"}
      data-id={item.id}
      tabIndex={isActive ? 0 : -1}
    >
      {isFirst && <Icon name="thread" />}
      <span>
        <b>{content.from}</b>
        {isFirst && " in a thread"}: {content.text || content.note}
      </span>
      {item.kind === "message" && item.state !== "stored" && <small className="pending">Not sent</small>}
    </PlaceLink>
  );
}

function FullMessage({ scope, item, content, isActive, isLinked, hasHeading }: RowProps & { content: Content; hasHeading: boolean }) {
  const room = useRoom(scope.room);
  const article = useRef<HTMLElement>(null);
  const field = useRef<HTMLTextAreaElement>(null);
  const [isEditing, setEditing] = useState(false);
  const [isCopied, setCopied] = useState(false);
  const { error, run } = useAction();
  useEffect(() => {
    if (isEditing) focusAtEnd(field.current);
  }, [isEditing]);

  const { id, replies } = item;
  const { kind, from, time, text, note, call } = content;
  const message = item.kind === "message" && kind !== "notice" ? item : undefined;
  const reactions = message ? reactionsOf(message) : [];
  const tabIndex = isActive ? 0 : -1;
  const address = addressOf({ room: scope.room, thread: threadOf(item), message: id });
  const openThread = () => goTo({ room: scope.room, thread: id });
  // Actions that remove the focused control call this.
  const keepFocus = () => article.current?.focus({ preventScroll: true });

  function toggleReaction(emoji: string): void {
    const own = reactions.find(({ key }) => key === emoji)?.own ?? [];
    for (const reaction of own) room.redact(reaction);
    if (own.length === 0) room.send({ type: "react", emoji, isOn: true }, { ref: id, unread: false });
    keepFocus();
  }

  function finishEditing(edited: string): void {
    if (edited !== text) room.edit(id, { type: "say", text: edited });
    setEditing(false);
    keepFocus();
  }

  function stopAnswer(call: string): void {
    room.send({ type: "stop", call }, { ref: id, unread: false });
    keepFocus();
  }

  function remove(): void {
    if (!confirm("Delete this message for everybody?")) return;
    room.redact(id);
    scope.focusComposer();
  }

  async function copyLink(): Promise<void> {
    await navigator.clipboard.writeText(address);
    setCopied(true);
  }

  function onKeyDown(event: KeyboardEvent): void {
    if (event.key !== "Enter" || event.target !== article.current || scope.thread) return;
    event.preventDefault();
    openThread();
  }

  return (
    // A tap focuses the message, which shows its actions where nothing can hover.
    <article
      ref={article}
      className={mentions(text, me) ? `${kind} mentioned` : kind}
      data-id={id}
      tabIndex={tabIndex}
      aria-current={isLinked}
      aria-busy={kind === "streaming"}
      onKeyDown={onKeyDown}
      onBlur={() => setCopied(false)}
    >
      {time !== undefined && (
        <header className={hasHeading ? "heading" : "unseen"}>
          {hasHeading && <Avatar user={from} />} <b>{from}</b> <time>{TIME.format(time)}</time>
        </header>
      )}
      {isEditing && message ? (
        <Editor
          field={field}
          label="Edit message"
          initial={text}
          users={scope.users}
          onSubmit={finishEditing}
          onCancel={() => finishEditing(text)}
        />
      ) : (
        <p className="body" dir="auto">
          <Text text={text} users={scope.users} tabIndex={tabIndex} />
          {message?.edited !== undefined && <small> (edited)</small>}
        </p>
      )}
      {note && <small className="note">{note}</small>}
      {reactions.map(({ key, users, own }) => (
        <button
          key={key}
          type="button"
          className="chip"
          tabIndex={tabIndex}
          title={users.join(", ")}
          aria-pressed={own.length > 0}
          onClick={() => toggleReaction(key)}
        >
          {key} {users.length}
        </button>
      ))}
      {replies > 0 && !scope.thread && (
        <button type="button" className="chip replies" tabIndex={tabIndex} onClick={openThread}>
          {countReplies(replies)}
        </button>
      )}
      {call && (
        <button type="button" className="chip" onClick={() => stopAnswer(call)}>
          Stop
        </button>
      )}
      {message && <Delivery {...(message.state === "stored" ? (message.change ?? message) : message)} />}
      <Problem>{error && `The link was not copied (${error}): ${address}`}</Problem>
      {message && !isEditing && (
        <div className="actions">
          {REACTIONS.map((emoji) => (
            <button
              key={emoji}
              type="button"
              className="quiet"
              tabIndex={tabIndex}
              aria-label={`React with ${emoji}`}
              onClick={() => toggleReaction(emoji)}
            >
              {emoji}
            </button>
          ))}
          {!scope.thread && <IconButton icon="thread" label="Reply in thread" tabIndex={tabIndex} onClick={openThread} />}
          <IconButton
            icon={isCopied ? "done" : "link"}
            label={isCopied ? "Copied" : "Copy link"}
            tabIndex={tabIndex}
            onClick={() => run(copyLink)}
          />
          {message.own && <IconButton icon="edit" label="Edit" tabIndex={tabIndex} onClick={() => setEditing(true)} />}
          {(message.own || scope.isManager) && !call && <IconButton icon="delete" label="Delete" tabIndex={tabIndex} onClick={remove} />}
        </div>
      )}
    </article>
  );
}

/** The SDK keeps the identity of unchanged messages, so their rows do not render again. */
export const Row = memo(function Row(props: RowProps) {
  const { scope, item, previous, isLinked, isFirstUnread } = props;
  const content = contentOf(item);
  const { from, time = 0 } = content;
  const { from: previousFrom, time: previousTime = 0 } = previous ? contentOf(previous) : {};
  const isNewDay = time > 0 && new Date(time).toDateString() !== new Date(previousTime).toDateString();
  const isContinued = from === previousFrom && time - previousTime < GROUP_MS && threadOf(item) === threadOf(previous);
  return (
    <>
      {isNewDay && <h3 className="line">{DAY.format(time)}</h3>}
      {isFirstUnread && <h3 className="line new">New messages</h3>}
      {threadOf(item) && !scope.thread ? (
        <ReplyLine {...props} content={content} />
      ) : (
        <FullMessage {...props} content={content} hasHeading={!isContinued || isNewDay || isFirstUnread || isLinked} />
      )}
      {item.id === scope.thread && <h3 className="line">{item.replies > 0 ? countReplies(item.replies) : "No replies yet"}</h3>}
    </>
  );
});
