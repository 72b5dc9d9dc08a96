/** The keys of cached rooms, and what is stored about a room besides its items. */
import type { Restore } from "../types/room.js";
import type { Life } from "../wire/protocol.js";

/** Prefix of the keys of all {@link Meta}s. */
export const METAS = "r/";

/** Prefix of the keys of all rooms' items. */
export const ROWS = "m/";

/** Stored state of a room, apart from its items. */
export interface Meta {
  /** Missing if the device knows only that the room has existed. */
  readonly life?: string | undefined;
  /** The server's description of that life. */
  readonly current?: Life | undefined;
  readonly user?: string | undefined;
  /** Offset of the last message marked as read. */
  readonly read: number;
  /** How far an answer or the grant has marked the room, by its last summary. Unlike `read`, it is never committed. */
  readonly implied?: number | undefined;
  /** Set until the server has confirmed `read`. */
  readonly isReadUnsent?: true | undefined;
  /** Whether the room is known to need no grants. */
  readonly isOpen?: boolean;
  /** The start of the user's grant. */
  readonly since?: number | undefined;
  readonly retainMs?: number | undefined;
  /** Set once a life has ended on this device. Rows that name no life may be left from it. */
  readonly isReplaced?: true;
  /** A restore that happened while the room was closed. */
  readonly unreported?: Restore | undefined;
}

/** What remains of a room that was deleted, or that the user has lost. */
export const ENDED: Meta = { read: 0, isReplaced: true };

/** Room names contain no slash. */
export function rowsPrefix(metaKey: string): string {
  return `${ROWS}${metaKey.slice(METAS.length)}/`;
}
