/** Takes the messages of hidden users out of a room's unread counts. The server knows nothing of blocks, so this reads the room. */
import type { Connection } from "../connection/connection.js";
import { RoomkeeperError } from "../types/errors.js";
import type { RoomInfo } from "../types/inbox.js";
import { type Item, LIMIT_MAX } from "../wire/protocol.js";
import { isCounted, isMention } from "../wire/roles.js";
import { isFrom } from "./hidden.js";

/** With more unread messages, only a hidden user's message causes a read. That bounds the reads of a busy group. */
const EXAMINED_MAX = 100;
/** A page also has messages that do not count, such as the user's own. */
const SPARE = 20;

export interface Counts {
  readonly unread: number;
  readonly mentions: number;
}

const NONE: Counts = { unread: 0, mentions: 0 };

const reportedBy = ({ unread, mentions = 0 }: RoomInfo): Counts => ({ unread, mentions });

const subtract = (all: Counts, part: Counts): Counts => ({
  unread: Math.max(0, all.unread - part.unread),
  mentions: Math.max(0, all.mentions - part.mentions),
});

export function withCounts(room: RoomInfo, { unread, mentions }: Counts): RoomInfo {
  if (unread === room.unread && mentions === (room.mentions ?? 0)) return room;
  const { mentions: _, replies: allReplies = 0, ...rest } = room;
  // A page does not tell whether a hidden message replies to the user.
  const replies = Math.min(allReplies, unread);
  return { ...rest, unread, ...(mentions > 0 && { mentions }), ...(replies > 0 && { replies }) };
}

/** What is known of one summary. */
interface Known {
  readonly reported: Counts;
  readonly lastId: string | undefined;
  readonly hidden: ReadonlySet<string>;
  readonly visible: Counts;
  readonly needsRead: boolean;
}

/** Estimates a new summary's counts from the former one's. A single message of a visible user needs no read. */
function advance(known: Known | undefined, room: RoomInfo, hidden: ReadonlySet<string>): Known {
  const reported = reportedBy(room);
  const summary = { reported, lastId: room.last?.id, hidden };
  const isLastHidden = room.last !== undefined && isFrom(room.last, hidden);
  const mayRead = reported.unread > 0 && room.last !== undefined && (isLastHidden || reported.unread <= EXAMINED_MAX);
  if (known?.hidden !== hidden || reported.unread === 0) return { ...summary, visible: reported, needsRead: mayRead };
  const added = reported.unread - known.reported.unread;
  const isUnchanged = added === 0 && summary.lastId === known.lastId;
  if (isUnchanged || (added > 0 && !isLastHidden)) {
    const visible = subtract(reported, subtract(known.reported, known.visible));
    return { ...summary, visible, needsRead: known.needsRead || (mayRead && added > 1) };
  }
  if (!mayRead) return { ...summary, visible: reported, needsRead: false };
  // The counts do not rise before the read, so that a hidden message does not make them flicker.
  const visible = {
    unread: Math.min(reported.unread, known.visible.unread),
    mentions: Math.min(reported.mentions, known.visible.mentions),
  };
  return { ...summary, visible, needsRead: true };
}

/** A user reads a room from its start, so the unread messages are the newest ones that count. Returns those that one page holds. */
async function readUnread(connection: Connection, room: RoomInfo, user: string, limit: number): Promise<Item[]> {
  const lastOffset = room.last?.kind === "message" ? room.last.offset : undefined;
  const from = lastOffset === undefined ? "latest" : { offset: lastOffset };
  const { items, previous } = await connection.request("page", { room: room.name, from, direction: "backward", limit });
  const counted = items.filter((item) => isCounted(item) && item.from !== user);
  if (counted.length < room.unread && previous !== undefined && limit < LIMIT_MAX) return readUnread(connection, room, user, LIMIT_MAX);
  return counted.slice(-room.unread);
}

async function countHidden(connection: Connection, room: RoomInfo, user: string, hidden: ReadonlySet<string>): Promise<Counts> {
  try {
    const unread = await readUnread(connection, room, user, Math.min(room.unread + SPARE, LIMIT_MAX));
    const ofHidden = unread.filter(({ from }) => hidden.has(from));
    return { unread: ofHidden.length, mentions: ofHidden.filter((item) => isMention(item, (name) => name === user)).length };
  } catch (error) {
    if (!(error instanceof RoomkeeperError) || error.retry) throw error;
    // The user may lack `history`. A count that is too high is better than a missed message.
    return NONE;
  }
}

export class UnreadCounts {
  readonly #known = new Map<string, Known>();

  /** The room's counts without the hidden users' messages, as far as those are known. */
  of(room: RoomInfo, hidden: ReadonlySet<string>): Counts {
    return this.#update(room, hidden)?.visible ?? reportedBy(room);
  }

  needsRead(room: RoomInfo, hidden: ReadonlySet<string>): boolean {
    return this.#update(room, hidden)?.needsRead ?? false;
  }

  /** Rejects if another attempt may succeed. */
  async read(connection: Connection, room: RoomInfo, user: string, hidden: ReadonlySet<string>): Promise<void> {
    const reported = reportedBy(room);
    const visible = subtract(reported, await countHidden(connection, room, user, hidden));
    this.#known.set(room.name, { reported, lastId: room.last?.id, hidden, visible, needsRead: false });
  }

  /** Forgets the rooms that have left the inbox. */
  keepOnly(rooms: readonly RoomInfo[]): void {
    if (this.#known.size === 0) return;
    const names = new Set(rooms.map(({ name }) => name));
    for (const name of this.#known.keys()) if (!names.has(name)) this.#known.delete(name);
  }

  #update(room: RoomInfo, hidden: ReadonlySet<string>): Known | undefined {
    if (hidden.size === 0) {
      this.#known.delete(room.name);
      return undefined;
    }
    const known = advance(this.#known.get(room.name), room, hidden);
    this.#known.set(room.name, known);
    return known;
  }
}
