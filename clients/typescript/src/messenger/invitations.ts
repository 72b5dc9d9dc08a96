/** Whether the user was invited again to a room that they have archived. A summary knows only when the grant last changed. */
import type { Connection } from "../connection/connection.js";
import { RoomkeeperError } from "../types/errors.js";
import type { RoomInfo } from "../types/inbox.js";
import { LIMIT_MAX } from "../wire/protocol.js";

/** The first read usually suffices. */
const FEW = 20;

/** A promotion changes a grant too. Only a new membership follows a revocation, or hides everything up to the archive mark. */
async function readReinvitation(connection: Connection, room: string, user: string, archivedAt: number, limit = FEW): Promise<boolean> {
  const { items } = await connection.request("history", { room, from: { last: limit } });
  const newer = items.filter(({ time }) => time > archivedAt);
  if (newer.length < items.length) return newer.some((item) => item.kind === "revocation" && item.user === user);
  return items.length < limit || limit === LIMIT_MAX || readReinvitation(connection, room, user, archivedAt, LIMIT_MAX);
}

/** Names what a read would answer. `undefined` unless a change of the grant is the room's only news since its archive mark. */
function questionAbout({ grantedAt = 0, lastTime = 0 }: RoomInfo, archivedAt = Number.POSITIVE_INFINITY): string | undefined {
  return grantedAt > archivedAt && grantedAt >= lastTime ? `${grantedAt} ${archivedAt}` : undefined;
}

export class Invitations {
  readonly #known = new Map<string, { readonly question: string | undefined; readonly isReinvited: boolean }>();

  /** @param archivedAt the time in a room's archive mark */
  constructor(private readonly archivedAt: (room: string) => number | undefined) {}

  /** The last answer holds until the next one, so that a line does not move back and forth. */
  isReinvited(room: RoomInfo): boolean {
    if (this.#questionAbout(room) === undefined) this.#known.delete(room.name);
    return this.#known.get(room.name)?.isReinvited ?? false;
  }

  needsRead(room: RoomInfo): boolean {
    const question = this.#questionAbout(room);
    return question !== undefined && question !== this.#known.get(room.name)?.question;
  }

  /** Rejects if another attempt may succeed. */
  async read(connection: Connection, room: RoomInfo, user: string): Promise<void> {
    const question = this.#questionAbout(room);
    const isReinvited = await readReinvitation(connection, room.name, user, this.archivedAt(room.name)!).catch((error: unknown) => {
      if (!(error instanceof RoomkeeperError) || error.retry) throw error;
      // The user may lack `history`. A line that returns in vain is better than a missed invitation.
      return true;
    });
    this.#known.set(room.name, { question, isReinvited });
  }

  /** Forgets the rooms that have left the inbox. */
  keepOnly(rooms: readonly RoomInfo[]): void {
    for (const known of this.#known.keys()) if (!rooms.some(({ name }) => name === known)) this.#known.delete(known);
  }

  #questionAbout(room: RoomInfo): string | undefined {
    return questionAbout(room, this.archivedAt(room.name));
  }
}
