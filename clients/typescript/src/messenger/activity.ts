/** What has last happened in each room. A summary knows nothing of blocks, an operator's erasure or earlier grants, so this may read the room. */
import type { Connection } from "../connection/connection.js";
import { RoomkeeperError } from "../types/errors.js";
import type { RoomInfo } from "../types/inbox.js";
import { LIMIT_MAX } from "../wire/protocol.js";
import { isCounted } from "../wire/roles.js";
import { isFrom } from "./hidden.js";
import { hasErasedPartner, isAlone } from "./members.js";

/** The first read usually suffices. */
const FEW = 20;

export interface Activity {
  /** The newest message that is not hidden. Unknown numbers are 0. */
  readonly message: { readonly offset: number; readonly time: number };
  /** The offset of the newest unread reply that is not hidden, or 0. */
  readonly reply: number;
  readonly isPartnerErased: boolean;
  /** Whether the user has become a member again since they archived the room. */
  readonly isReinvited: boolean;
}

/** Who looks at a room, and how. */
export interface Viewer {
  readonly user: string | undefined;
  readonly hidden: ReadonlySet<string>;
  /** The time in the room's archive mark. */
  readonly archivedAt: number | undefined;
}

/** As the summary has it, with nobody hidden. */
export function activityOf(room: RoomInfo): Activity {
  const { last, lastTime = 0, threads = [] } = room;
  return {
    message: { offset: last?.kind === "message" ? (last.offset ?? 0) : 0, time: lastTime },
    reply: threads[0]?.last ?? 0,
    isPartnerErased: hasErasedPartner(room),
    isReinvited: false,
  };
}

/** The parts of a room's activity that only a read can tell, each with a value that changes when it has to be read again. */
function doubtsAbout(room: RoomInfo, { hidden, archivedAt = Number.POSITIVE_INFINITY }: Viewer): Partial<Record<keyof Activity, unknown>> {
  const { last, lastTime = 0, grantedAt = 0, threads = [] } = room;
  const isGrantNewest = grantedAt > archivedAt && grantedAt >= lastTime;
  return {
    ...(last && isFrom(last, hidden) && { message: last.id }),
    ...(hidden.size > 0 && threads.length > 0 && { reply: threads }),
    ...(isAlone(room) && !hasErasedPartner(room) && { isPartnerErased: room.messages }),
    ...(isGrantNewest && { isReinvited: [grantedAt, archivedAt] }),
  };
}

async function readMessage(connection: Connection, room: string, hidden: ReadonlySet<string>, limit = FEW): Promise<Activity["message"]> {
  const { items, previous } = await connection.request("page", { room, from: "latest", direction: "backward", limit });
  const found = items.findLast((item) => isCounted(item) && !hidden.has(item.from));
  if (!found && previous !== undefined && limit < LIMIT_MAX) return readMessage(connection, room, hidden, LIMIT_MAX);
  // Any other message is older than the first item.
  const { offset = 0, time = 0 } = found ?? items[0] ?? {};
  return { offset, time };
}

async function readReply(connection: Connection, { name, threads = [] }: RoomInfo, hidden: ReadonlySet<string>): Promise<number> {
  let newest = 0;
  for (const { root, unread, last } of threads) {
    if (last <= newest) break;
    const limit = Math.min(unread, LIMIT_MAX);
    const { items } = await connection.request("page", { room: name, ref: root, from: "latest", direction: "backward", limit });
    newest = Math.max(newest, items.findLast(({ from }) => !hidden.has(from))?.offset ?? 0);
  }
  return newest;
}

async function readErasure(connection: Connection, room: RoomInfo): Promise<boolean> {
  const { items } = await connection.request("history", { room: room.name, from: { last: FEW } });
  return hasErasedPartner(room, items);
}

/** A promotion changes a grant too. Only a new membership follows a revocation, or hides everything up to the archive mark. */
async function readReinvitation(connection: Connection, room: string, viewer: Viewer, limit = FEW): Promise<boolean> {
  const { items } = await connection.request("history", { room, from: { last: limit } });
  const newer = items.filter(({ time }) => time > viewer.archivedAt!);
  if (newer.length < items.length) return newer.some(({ kind, user }) => kind === "revocation" && user === viewer.user);
  return items.length < limit || limit === LIMIT_MAX || readReinvitation(connection, room, viewer, LIMIT_MAX);
}

async function readActivity(connection: Connection, room: RoomInfo, viewer: Viewer): Promise<Activity> {
  const { hidden } = viewer;
  const doubts = doubtsAbout(room, viewer);
  const reported = activityOf(room);
  try {
    return {
      message: "message" in doubts ? await readMessage(connection, room.name, hidden) : reported.message,
      reply: "reply" in doubts ? await readReply(connection, room, hidden) : reported.reply,
      isPartnerErased: "isPartnerErased" in doubts ? await readErasure(connection, room) : reported.isPartnerErased,
      isReinvited: "isReinvited" in doubts && (await readReinvitation(connection, room.name, viewer)),
    };
  } catch (error) {
    if (!(error instanceof RoomkeeperError) || error.retry) throw error;
    // The user may lack `history`. A line that rises in vain is better than a missed message.
    return { ...reported, isReinvited: "isReinvited" in doubts };
  }
}

interface Known {
  readonly activity: Activity;
  /** What the last read was for. */
  readonly read?: { readonly doubts: string; readonly hidden: ReadonlySet<string> } | undefined;
}

export class Activities {
  readonly #known = new Map<string, Known>();

  /** Until a doubtful part has been read, it stays as it was, so that a line does not move back and forth. */
  of(room: RoomInfo, viewer: Viewer): Activity {
    const doubts = doubtsAbout(room, viewer);
    const reported = activityOf(room);
    const { activity: known = reported, read } = this.#known.get(room.name) ?? {};
    const activity = {
      message: ("message" in doubts ? known : reported).message,
      reply: ("reply" in doubts ? known : reported).reply,
      isPartnerErased: ("isPartnerErased" in doubts ? known : reported).isPartnerErased,
      isReinvited: ("isReinvited" in doubts ? known : reported).isReinvited,
    };
    this.#known.set(room.name, { activity, read: Object.keys(doubts).length > 0 ? read : undefined });
    return activity;
  }

  needsRead(room: RoomInfo, viewer: Viewer): boolean {
    const doubts = JSON.stringify(doubtsAbout(room, viewer));
    const { read } = this.#known.get(room.name) ?? {};
    return doubts !== "{}" && (doubts !== read?.doubts || viewer.hidden !== read.hidden);
  }

  /** Rejects if another attempt may succeed. */
  async read(connection: Connection, room: RoomInfo, viewer: Viewer): Promise<void> {
    const activity = await readActivity(connection, room, viewer);
    this.#known.set(room.name, { activity, read: { doubts: JSON.stringify(doubtsAbout(room, viewer)), hidden: viewer.hidden } });
  }

  /** Forgets the rooms that have left the inbox. */
  keepOnly(rooms: readonly RoomInfo[]): void {
    if (this.#known.size <= rooms.length) return;
    const names = new Set(rooms.map(({ name }) => name));
    for (const name of this.#known.keys()) if (!names.has(name)) this.#known.delete(name);
  }
}
