/** A row of a conversation or a thread. */
import type { WindowItem } from "@roomkeeper/client";
import { useSeen } from "@roomkeeper/react";
import { type KeyboardEvent, memo, useEffect, useRef, useState } from "react";

import { type Entry, REACTIONS } from "../app/model.ts";
import { Attachments } from "./attachments.tsx";
import { type Content, contentOf, isMentioned, reactionsOf } from "./content.ts";
import { Delivery } from "./delivery.tsx";
import { Editor, focusAtEnd } from "./editor.tsx";
import { previewOf } from "./files.ts";
import { Avatar, Icon, IconButton, Problem } from "./parts.tsx";
import { addressOf, goTo, PlaceLink } from "./place.tsx";
import { me, useAction, useRoom } from "./session.ts";
import { Text } from "./text.tsx";
import { clockOf, dayOf, isSameDay } from "./time.ts";

/** One author's messages share a heading while they are less than this far apart. */
const GROUP_MS = 5 * 60_000;

/** What all rows of a list have in common. */
export interface Scope {
  room: string;
  /** Set if the list shows the thread of this message. */
  thread: string | undefined;
  users: string[];
  isManager: boolean;
  canWrite: boolean;
  /** The other user of a direct message, if the room shows what they have seen. */
  partner: string | undefined;
  focusComposer: () => void;
}

interface RowProps {
  scope: Scope;
  item: WindowItem<Entry>;
  previous?: WindowItem<Entry> | undefined;
  /** Only the active row and its controls are in the tab order. */
  isActive: boolean;
  isLinked?: boolean;
  isFirstUnread?: boolean;
  hasReceipt?: boolean;
}

export const threadOf = (item: WindowItem<Entry> | undefined) => item?.ref;
const countReplies = (count: number) => (count === 1 ? "1 reply" : `${count} replies`);

function Receipt({ room, partner, offset }: { room: string; partner: string; offset: number }) {
  const seen = useSeen(room)[partner] ?? 0;
  return <small className="receipt">{seen >= offset ? "Seen" : "Sent"}</small>;
}

/** A reply that mentions the user, as its conversation shows it. */
function MentionLine({ scope, item, content, isActive }: RowProps & { content: Content }) {
  const place = { room: scope.room, thread: threadOf(item), message: item.id };
  return (
    <PlaceLink to={place} className="reply mentioned" data-id={item.id} tabIndex={isActive ? 0 : -1}>
      <Icon name="thread" />
      <span>
        <b>{content.from}</b> mentioned you in a thread: {previewOf(content.text, content.files)}
      </span>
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

  const { id, replies, unreadReplies } = item;
  const { kind, from, time, text, files, note, call } = content;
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

  function finishEditing(edited: string): boolean {
    if (edited !== text) room.edit(id, { type: "say", text: edited });
    setEditing(false);
    keepFocus();
    return true;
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
      className={isMentioned(me, item) ? `${kind} mentioned` : kind}
      data-id={id}
      tabIndex={tabIndex}
      aria-current={isLinked}
      aria-busy={kind === "streaming"}
      onKeyDown={onKeyDown}
      onBlur={() => setCopied(false)}
    >
      {time !== undefined && (
        <header className={hasHeading ? "heading" : "unseen"}>
          {hasHeading && <Avatar user={from} />} <b>{from}</b> <time>{clockOf(time)}</time>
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
        <div className="body" dir="auto">
          <Text text={text} users={scope.users} tabIndex={tabIndex} />
          {message?.edited !== undefined && <small> (edited)</small>}
        </div>
      )}
      {files && <Attachments room={scope.room} files={files} tabIndex={tabIndex} />}
      {note && <small className="note">{note}</small>}
      {reactions.map(({ key, count, users, own }) => (
        <button
          key={key}
          type="button"
          className="chip"
          tabIndex={tabIndex}
          title={[...users, ...(count > users.length ? [`${count - users.length} more`] : [])].join(", ")}
          disabled={!scope.canWrite && own.length === 0}
          aria-pressed={own.length > 0}
          onClick={() => toggleReaction(key)}
        >
          {key} {count}
        </button>
      ))}
      {replies > 0 && !scope.thread && (
        <button type="button" className="chip replies" tabIndex={tabIndex} onClick={openThread}>
          {countReplies(replies)} {unreadReplies > 0 && <mark>{unreadReplies > 99 ? "99+" : unreadReplies} new</mark>}
        </button>
      )}
      {call && scope.canWrite && (
        <button type="button" className="chip" onClick={() => stopAnswer(call)}>
          Stop
        </button>
      )}
      {message && <Delivery {...(message.state === "stored" ? (message.change ?? message) : message)} onCancel={scope.focusComposer} />}
      <Problem>{error && `The link was not copied (${error}): ${address}`}</Problem>
      {message && !isEditing && (
        <div className="actions">
          {(scope.canWrite ? REACTIONS : []).map((emoji) => (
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
          {message.own && scope.canWrite && <IconButton icon="edit" label="Edit" tabIndex={tabIndex} onClick={() => setEditing(true)} />}
          {(message.own || scope.isManager) && !call && <IconButton icon="delete" label="Delete" tabIndex={tabIndex} onClick={remove} />}
        </div>
      )}
    </article>
  );
}

/** The SDK keeps the identity of unchanged messages, so their rows do not render again. */
export const Row = memo(function Row(props: RowProps) {
  const { scope, item, previous, isLinked = false, isFirstUnread = false, hasReceipt } = props;
  const content = contentOf(item);
  const { from, time = 0 } = content;
  const { from: previousFrom, time: previousTime = 0 } = previous ? contentOf(previous) : {};
  const isNewDay = time > 0 && !isSameDay(time, previousTime);
  const isContinued = from === previousFrom && time - previousTime < GROUP_MS && threadOf(item) === threadOf(previous);
  const offset = item.kind === "message" ? item.offset : undefined;
  return (
    <>
      {isNewDay && <h3 className="line">{dayOf(time)}</h3>}
      {isFirstUnread && <h3 className="line new">New messages</h3>}
      {threadOf(item) && !scope.thread ? (
        <MentionLine {...props} content={content} />
      ) : (
        <FullMessage {...props} content={content} hasHeading={!isContinued || isNewDay || isFirstUnread || isLinked} />
      )}
      {hasReceipt && scope.partner && offset && <Receipt room={scope.room} partner={scope.partner} offset={offset} />}
    </>
  );
});

/** A thread's first message. It stays in sight while the replies scroll. */
export function Question({ scope, root }: { scope: Scope; root: WindowItem<Entry> }) {
  return (
    <div className="question">
      <FullMessage scope={scope} item={root} content={contentOf(root)} isActive hasHeading />
      <h3 className="line">{root.replies > 0 ? countReplies(root.replies) : "No replies yet"}</h3>
    </div>
  );
}
