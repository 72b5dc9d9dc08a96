/** The rates and rooms at which a message's cost is measured, on Roomkeeper and on its peer. */
import { type Options, SMALL_ROOM } from "./options.js";

/** A room gets at most one message in this time, so that each reader marks each message as read. */
const MESSAGE_GAP_MS = 2_500;
/** The first members of a small room have it on the screen. */
export const READERS = 3;
/** The ratio of the high rate to `--rate`. */
const RATE_STEP = 10;
/** The ratio of `--rate` to that of the large rooms. */
const LARGE_RATE_STEP = 5;

export interface Rates {
  /** Messages a second. */
  readonly low: number;
  readonly high: number;
  /** The small rooms that get them. */
  readonly roomCount: number;
  /** Messages a second to the large rooms. */
  readonly large: number;
}

/** A quarter of an inbox is large rooms. A single one would get too few messages to stand out from the cluster's own work. */
export function countLargeRooms({ rooms }: Options): number {
  return Math.floor(rooms / 4);
}

/** Lowers the rates if the users have too few rooms for them. */
export function planRates(options: Options): Rates {
  const { users, team, rooms, rate } = options;
  const rateOf = (roomCount: number): number => (roomCount * 1_000) / MESSAGE_GAP_MS;
  // #general and the small room with many readers do not take part.
  const available = (users / SMALL_ROOM) * (rooms - 2 - countLargeRooms(options));
  const roomCount = Math.min(available, (RATE_STEP * rate * MESSAGE_GAP_MS) / 1_000);
  const high = rateOf(roomCount);
  const large = Math.min(rate / LARGE_RATE_STEP, rateOf((users / team) * countLargeRooms(options)));
  return { low: Math.min(rate, high / 2), high, roomCount, large };
}

/** Figures with the same label are compared. */
export function titleAt(perSecond: number): string {
  return `A message to ${SMALL_ROOM}, at ${perSecond} a second`;
}

export const SLOPE_TITLE = `One more message to ${SMALL_ROOM}`;
