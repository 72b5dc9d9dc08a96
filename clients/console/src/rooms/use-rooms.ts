import { useConnection } from "@roomkeeper/react";
import { useEffect, useState } from "react";

import { fetchLastTime, fetchRooms } from "../api.js";
import { userKey } from "../token.js";

/** New rooms and messages are not announced, so the list is asked for this often while the page is visible. */
const EVERY_MS = 5_000;
/** More rooms than that are found by name. */
const SHOWN = 1_000;
/** Rooms whose newest message is asked for in each round, and how many at the same time. */
const LOOKS = 100;
const LOOKS_AT_ONCE = 4;
/** Where the last list is kept. */
const KEY = "roomkeeper.rooms";

/** A room of the list. */
export interface RoomEntry {
  readonly name: string;
  /** Offset of the next message when the page looked at the room; 0: it has not yet. */
  readonly next: number;
  /** Time of the last message then; 0: there was none. */
  readonly active: number;
}

/**
 * The rooms that the user may see, in no order. Offline, those that were there last; `undefined` before any came.
 * A round costs one request, and one for each room with new messages, at most `LOOKS`.
 */
export function useRooms(): readonly RoomEntry[] | undefined {
  const { status, url, user } = useConnection();
  const [rooms, setRooms] = useState(recall);

  useEffect(() => {
    if (status !== "online" || url === undefined || user === undefined) {
      return;
    }
    let isOver = false;
    let timer: ReturnType<typeof setTimeout>;
    let known = recall() ?? [];
    const show = (list: readonly RoomEntry[]) => {
      if (!isOver) {
        setRooms(list);
        localStorage.setItem(userKey(KEY), JSON.stringify(list));
      }
    };
    const ask = async () => {
      let wait = EVERY_MS;
      if (!document.hidden) {
        try {
          const former = known;
          known = await update(former, url, user, show);
          show(known);
          // The first list comes in parts. If nodes do not answer, they get time.
          if (seen(known) > seen(former) && seen(known) < known.length) {
            wait = 0;
          }
        } catch {
          // The list that is there stays; the connection's state says what is wrong.
        }
      }
      if (!isOver) {
        timer = setTimeout(() => void ask(), wait);
      }
    };
    void ask();
    return () => {
      isOver = true;
      clearTimeout(timer);
    };
  }, [status, url, user]);
  return rooms;
}

function seen(rooms: readonly RoomEntry[]): number {
  return rooms.filter((room) => room.next > 0).length;
}

/** @param show is called with the new list before the nodes are asked for the latest messages */
async function update(
  known: readonly RoomEntry[],
  url: string,
  user: string,
  show: (list: readonly RoomEntry[]) => void,
): Promise<readonly RoomEntry[]> {
  const { rooms: listed } = await fetchRooms({ url, user }, SHOWN);
  const before = new Map(known.map((room) => [room.name, room]));
  const rooms = new Map(listed.map(({ room: name }) => [name, before.get(name) ?? { name, next: 0, active: 0 }]));
  show([...rooms.values()]);
  const changed = listed.filter(({ room, next }) => next !== rooms.get(room)?.next);
  // In the next round the others have waited longest.
  const due = changed.sort((a, b) => rooms.get(a.room)!.active - rooms.get(b.room)!.active).slice(0, LOOKS);
  const look = async () => {
    for (let room = due.shift(); room; room = due.shift()) {
      const { room: name, next } = room;
      const active = (await fetchLastTime(url, user, name)) ?? rooms.get(name)!.active;
      rooms.set(name, { name, next, active });
    }
  };
  // What is known by the time that a node does not answer, stays.
  await Promise.allSettled(Array.from({ length: LOOKS_AT_ONCE }, look));
  return [...rooms.values()];
}

function recall(): readonly RoomEntry[] | undefined {
  const text = localStorage.getItem(userKey(KEY));
  if (text === null) {
    return undefined;
  }
  // Former versions of this page kept other fields.
  return (JSON.parse(text) as readonly Partial<RoomEntry>[]).map(({ name = "", next = 0, active = 0 }) => ({ name, next, active }));
}
