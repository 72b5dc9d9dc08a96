/** Finds the busiest rooms by comparing two lists of rooms, and estimates their users' rates, as `roomkeeper room top` does. */
import { ask, COMMAND_MS, type Endpoint, fetchRooms, hasStatus, type RoomListing, type RoomSummary, roomUrl } from "../api.js";

/** Most rooms that are compared. */
const ROOMS_MAX = 10_000;
/** Rooms and users that are shown. */
const SHOWN = 10;
/** A room's senders are estimated from this many of its newest messages. */
const SAMPLE = 100;

/** A room, and the number of messages that it stored between two lists. */
type Growth = RoomSummary & { readonly stored: number };

/** Rates are messages a second. */
export interface Activity {
  readonly seconds: number;
  readonly rooms: readonly (RoomSummary & { readonly rate: number })[];
  readonly users: readonly { readonly user: string; readonly rate: number }[];
  /** How many of `rooms` the user may not read, so that their senders are missing from `users`. */
  readonly unreadable: number;
  /** The name after which rooms were left out, if there are too many. */
  readonly cutAt: string | undefined;
}

/** The rooms that stored the most messages between two lists. */
export function busiest(before: RoomListing, after: RoomListing): Growth[] {
  const nextBefore = new Map(before.rooms.map(({ life, next }) => [life, next]));
  return (
    after.rooms
      // A room beyond the end of the first list may be old, and would count with all its messages.
      .filter(({ room }) => before.cutAt === undefined || room <= before.cutAt)
      .map((room) => ({ ...room, stored: room.next - (nextBefore.get(room.life) ?? 1) }))
      .filter(({ stored }) => stored > 0)
      .sort((a, b) => b.stored - a.stored)
      .slice(0, SHOWN)
  );
}

/**
 * Returns a function that measures the activity since its previous call; its first call returns `undefined`. A call costs at most
 * ten requests for the list, and one for each room that is shown.
 */
export function activityMeter(endpoint: Endpoint, prefix: string): () => Promise<Activity | undefined> {
  let previous: { readonly at: number; readonly listing: RoomListing } | undefined;
  return async () => {
    const before = previous;
    const now = { at: performance.now(), listing: await fetchRooms(endpoint, ROOMS_MAX, prefix) };
    previous = now;
    if (before === undefined) {
      return undefined;
    }
    const seconds = (now.at - before.at) / 1_000;
    const rooms = busiest(before.listing, now.listing).map((room) => ({ ...room, rate: room.stored / seconds }));
    const rates = new Map<string, number>();
    let unreadable = 0;
    for (const room of rooms) {
      const senders = await fetchSenders(endpoint, room);
      if (senders === undefined) {
        unreadable++;
        continue;
      }
      for (const user of senders) {
        rates.set(user, (rates.get(user) ?? 0) + room.rate / senders.length);
      }
    }
    const users = Array.from(rates, ([user, rate]) => ({ user, rate })).sort((a, b) => b.rate - a.rate || a.user.localeCompare(b.user));
    return { seconds, rooms, users: users.slice(0, SHOWN), unreadable, cutAt: now.listing.cutAt };
  };
}

/** The sender of each of a room's newest messages. Empty if the room was deleted meanwhile; `undefined` if the user may not read it. */
async function fetchSenders(endpoint: Endpoint, { room, stored }: Growth): Promise<string[] | undefined> {
  const url = roomUrl(endpoint, room, "/messages", { last: String(Math.min(stored, SAMPLE)), limit: String(SAMPLE) });
  try {
    const { items } = await ask<{ items: { from: string }[] }>(url, {}, COMMAND_MS);
    return items.map(({ from }) => from);
  } catch (error) {
    if (hasStatus(error, 403, 404)) {
      return error.status === 404 ? [] : undefined;
    }
    throw error;
  }
}
