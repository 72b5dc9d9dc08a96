/** The admin port's routes for deleted rooms. */
import { ADMIN_HEADERS, ask, COMMAND_MS, operate, request } from "../api.js";
import { home } from "../home.js";

const PATH = "/v1/deleted-rooms";
const SHOWN = 200;

export interface DeletedRoom {
  readonly room: string;
  /** Tells it from other deleted rooms of the same name. */
  readonly life: string;
  readonly deleted: number;
  readonly expires: number;
  readonly messages: number;
  readonly bytes: number;
}

interface Listing {
  /** Whether rooms that are deleted from now on are kept. */
  readonly keeping: boolean;
  readonly rooms: readonly DeletedRoom[];
  /** Set if there are more rooms. */
  readonly next: string | null;
  readonly errors: readonly string[];
}

interface Undeleted {
  readonly room: string;
  readonly messages: number;
}

/** The first deleted rooms by name. */
export function fetchDeletedRooms(prefix: string): Promise<Listing> {
  return ask(`${home()}${PATH}?${new URLSearchParams({ prefix, limit: String(SHOWN) })}`, {}, COMMAND_MS);
}

/** Resolves once the room is back. The signal only ends the wait. */
export async function undelete({ room, life }: DeletedRoom, name: string, signal: AbortSignal): Promise<Undeleted> {
  const query = name === room ? "" : `?${new URLSearchParams({ as: name })}`;
  for (;;) {
    // The node waits for a few seconds, and answers `{}` if the copy is still running.
    const answer = await operate<Undeleted | { room?: undefined }>(`${PATH}/${life}/undelete${query}`);
    signal.throwIfAborted();
    if (answer.room !== undefined) return answer;
  }
}

export async function purge({ life }: DeletedRoom): Promise<void> {
  await request(`${home()}${PATH}/${life}`, { method: "DELETE", headers: ADMIN_HEADERS, signal: AbortSignal.timeout(COMMAND_MS) });
}
