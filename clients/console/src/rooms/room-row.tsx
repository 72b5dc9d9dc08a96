import type { Room, RoomSnapshot } from "@roomkeeper/client";
import { useClient } from "@roomkeeper/react";
import { useCallback, useEffect, useRef, useState, useSyncExternalStore, type ReactNode, type RefObject } from "react";

import { toRoom } from "../route.js";
import { clock, iso } from "../ui/time.js";
import { oneLine } from "./text.js";

/** Rows that are only scrolled past are not followed. */
const SEEN_MS = 150;

interface RoomRowProps {
  readonly name: string;
  readonly isOpen: boolean;
  /** Called with the time of the room's last message. */
  readonly onHeard: (name: string, time: number) => void;
}

/** A room in the list. The page joins it while the row is in view, to show what is said there as it happens. */
export function RoomRow({ name, isOpen, onHeard }: RoomRowProps): ReactNode {
  const row = useRef<HTMLLIElement>(null);
  const room = useFollowed(name, useSeen(row));
  // The last condition skips reactions.
  const last = room?.messages.findLast(({ state, ref, unread, stream }) => state !== "refused" && !(ref && unread === false && !stream));
  const isEmpty = room?.status === "live" && room.items.length === 0 && !room.hasOlder;
  const unread = isOpen ? 0 : (room?.unread ?? 0);
  const time = last?.time;
  useEffect(() => {
    if (time !== undefined) {
      onHeard(name, time);
    }
  }, [name, time, onHeard]);
  return (
    <li ref={row}>
      <a
        className="room-link"
        href={toRoom(name)}
        aria-current={isOpen ? "page" : undefined}
        data-unread={unread > 0 || undefined}
      >
        <span className="room-link-name">{name}</span>
        {last && <time dateTime={iso(last.time)}>{clock(last.time)}</time>}
        <span className="room-link-last">{last ? `${last.from}: ${oneLine(last.data)}` : isEmpty && "No messages yet"}</span>
        {unread > 0 && (
          <span className="badge" aria-label={`${unread} unread`}>
            {unread > 99 ? "99+" : unread}
          </span>
        )}
      </a>
    </li>
  );
}

/** A room as it is while it is followed, and after that as it was; `undefined` before. */
function useFollowed(name: string, isFollowed: boolean): RoomSnapshot | undefined {
  const client = useClient();
  const [room, setRoom] = useState<Room>();
  useEffect(() => {
    if (isFollowed) {
      setRoom(client?.room(name));
    }
  }, [client, name, isFollowed]);
  const subscribe = useCallback(
    (listener: () => void) => (room && isFollowed ? room.subscribe(listener) : () => {}),
    [room, isFollowed],
  );
  return useSyncExternalStore(subscribe, () => room?.getSnapshot());
}

/** Whether an element is in view, and has been for a moment. */
function useSeen(element: RefObject<HTMLElement | null>): boolean {
  const [isSeen, setSeen] = useState(false);
  useEffect(() => {
    if (element.current === null) {
      return;
    }
    let timer: ReturnType<typeof setTimeout> | undefined;
    const observer = new IntersectionObserver((entries) => {
      clearTimeout(timer);
      timer = setTimeout(() => setSeen(entries.at(-1)?.isIntersecting === true), SEEN_MS);
    });
    observer.observe(element.current);
    return () => {
      clearTimeout(timer);
      observer.disconnect();
    };
  }, [element]);
  return isSeen;
}
