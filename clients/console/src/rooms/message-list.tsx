import { firstUnread, type Gap, type Json } from "@roomkeeper/client";
import type { Messages } from "@roomkeeper/react";
import { Fragment, useEffect, useLayoutEffect, useMemo, useRef, useState, type ReactNode } from "react";

import { SecondWindow } from "../second-window.js";
import { Icon } from "../ui/icon.js";
import { NodeTag } from "../ui/node-tag.js";
import { clock, day, iso } from "../ui/time.js";
import { MessageRow, RedactedRow } from "./message-row.js";
import { useTakeovers, type Takeover } from "./takeovers.js";
import { Replies } from "./thread.js";
import { describe, senderOf, timeOf, toTimeline, type TimelineEntry } from "./timeline.js";
import "./message-list.css";

/** Messages of one sender within this time stand below one name. */
const TOGETHER_MS = 5 * 60_000;
/** So near to the end counts as at the end. */
const NEAR_PX = 60;

interface MessageListProps {
  readonly name: string;
  /** The room's log, or a window of it. */
  readonly room: Messages<Json>;
}

/** A room's messages, oldest first. It stays at the end as long as the reader is there. */
export function MessageList({ name, room }: MessageListProps): ReactNode {
  const { items, markRead, unread } = room;
  const timeline = useMemo(() => toTimeline(room), [room]);
  const takeovers = useTakeovers(room.owner, room.messages);
  const scroller = useRef<HTMLDivElement>(null);
  const [isAtEnd, setAtEnd] = useState(true);
  const firstUnread = useFirstUnread(room);
  const older = useOlder(room);
  useStay(scroller, timeline, isAtEnd);

  useEffect(() => {
    const read = () => {
      if (isAtEnd && unread > 0 && !document.hidden) {
        markRead();
      }
    };
    read();
    document.addEventListener("visibilitychange", read);
    return () => document.removeEventListener("visibilitychange", read);
  }, [isAtEnd, unread, markRead]);

  const toEnd = () => scroller.current?.scrollTo({ top: 0, behavior: "smooth" });
  // The box is turned upside down by its style: 0 is its end, and older messages do not move what is read.
  const onScroll = () => setAtEnd((scroller.current?.scrollTop ?? 0) > -NEAR_PX);
  return (
    <div className="message-area">
      <div ref={scroller} className="message-scroller" onScroll={onScroll} tabIndex={0} role="log" aria-label="Messages">
        <div className="messages">
          {room.hasOlder && (
            <button ref={older} type="button" className="older" onClick={() => void room.loadOlder()}>
              {room.loadingOlder ? "Loading …" : "Older messages"}
            </button>
          )}
          {items.length === 0 && !room.hasOlder && !room.accessChanges && room.status === "live" && (
            <div className="messages-none">
              <p>Nothing was said here yet. Write something, and watch it arrive elsewhere:</p>
              <SecondWindow />
            </div>
          )}
          {timeline.map((item, index) => (
            <Fragment key={item.id}>
              <Before item={item} former={timeline[index - 1]} isFirstUnread={item.id === firstUnread} />
              <Row entry={item} room={room} isFollowing={isTogether(timeline[index - 1], item) && item.id !== firstUnread} />
              {"replies" in item && item.replies ? <Replies name={name} root={item.id} replies={item.replies} /> : null}
              {takeovers
                .filter(({ after }) => after === item.id)
                .map((takeover) => (
                  <TakeoverRow key={takeover.time} {...takeover} />
                ))}
            </Fragment>
          ))}
        </div>
      </div>
      {!isAtEnd && (
        <button type="button" className="to-end" onClick={toEnd}>
          <Icon name="down" />
          {unread > 0 ? `${unread} new` : "Latest"}
        </button>
      )}
    </div>
  );
}

function Row({ entry, room, isFollowing }: { entry: TimelineEntry; room: Messages<Json>; isFollowing: boolean }): ReactNode {
  if (entry.kind === "message") {
    return <MessageRow message={entry} isFollowing={isFollowing} edit={room.edit} redact={room.redact} />;
  }
  if (entry.kind === "gap") {
    return entry.redacted ? <RedactedRow gap={entry} sender={entry.redacted} isFollowing={isFollowing} /> : <GapRow gap={entry} />;
  }
  return (
    <p className="access-change">
      <span className="message-place">{entry.offset}</span>
      <span>
        {describe(entry)} <time dateTime={iso(entry.time)}>· {clock(entry.time)}</time>
      </span>
    </p>
  );
}

/** The lines between messages: a new day, and where the unread ones begin. */
function Before(props: { item: TimelineEntry; former: TimelineEntry | undefined; isFirstUnread: boolean }): ReactNode {
  const { item, former, isFirstUnread } = props;
  const [before, time] = [timeOf(former), timeOf(item)];
  const isNewDay = time !== undefined && (before === undefined || day(before) !== day(time));
  return (
    <>
      {isNewDay && <p className="rule">{day(time)}</p>}
      {isFirstUnread && <p className="rule rule-unread">New</p>}
    </>
  );
}

function isTogether(formerEntry: TimelineEntry | undefined, entry: TimelineEntry): boolean {
  const [former, message] = [senderOf(formerEntry), senderOf(entry)];
  return (
    former !== undefined &&
    message !== undefined &&
    former.from === message.from &&
    message.time - former.time < TOGETHER_MS &&
    day(former.time) === day(message.time)
  );
}

function GapRow({ gap }: { readonly gap: Gap }): ReactNode {
  const which = gap.first === gap.last ? `Message ${gap.first}` : `Messages ${gap.first} to ${gap.last}`;
  const why = {
    trimmed: "the room keeps no more",
    "not-loaded": "not loaded yet",
    unreadable: gap.private ? "kept private by the room's app" : "cannot be shown",
  }[gap.reason];
  return <p className="gap">{`${which}: ${why}`}</p>;
}

function TakeoverRow({ from, to, time }: Takeover): ReactNode {
  return (
    <p className="takeover" role="status">
      <NodeTag node={to} /> took over this room from <NodeTag node={from} /> at {clock(time)}
    </p>
  );
}

/** The first message that was unread when the room was opened. */
function useFirstUnread({ status, read = 0, messages }: Messages<Json>): string | undefined {
  const [found, setFound] = useState<string | null>();
  if (found === undefined && status === "live") {
    const first = firstUnread(messages, read);
    // With all of them unread there is nothing to divide.
    setFound(first && first !== firstUnread(messages, 0) ? first.id : null);
  }
  return found ?? undefined;
}

/** Loads older messages when the button for that comes into view. */
function useOlder({
  loadOlder,
  loadingOlder,
  status,
}: Messages<Json>): (button: HTMLButtonElement | null) => (() => void) | undefined {
  return useMemo(
    () => (button) => {
      if (button === null || loadingOlder || status !== "live") {
        return undefined;
      }
      const observer = new IntersectionObserver(([entry]) => {
        if (entry?.isIntersecting) {
          void loadOlder();
        }
      });
      observer.observe(button);
      return () => observer.disconnect();
    },
    [loadOlder, loadingOlder, status],
  );
}

/** Keeps what is read in its place when messages come at the end, but for those that the reader writes. */
function useStay(scroller: React.RefObject<HTMLDivElement | null>, items: readonly TimelineEntry[], isAtEnd: boolean): void {
  const former = useRef<{ height: number; last: string | undefined }>({ height: 0, last: undefined });
  useLayoutEffect(() => {
    const box = scroller.current;
    const last = items.at(-1);
    if (box) {
      if (!isAtEnd && last?.id !== former.current.last) {
        const isWritten = last?.kind === "message" && last.state !== "stored";
        box.scrollTop = isWritten ? 0 : box.scrollTop - (box.scrollHeight - former.current.height);
      }
      former.current = { height: box.scrollHeight, last: last?.id };
    }
  }, [scroller, items, isAtEnd]);
}
