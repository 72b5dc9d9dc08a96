/** The public interface of the outbox. */

import type { RoomkeeperError } from "./errors.js";
import type { UnsentMessage } from "./messages.js";
import type { Readable } from "./values.js";

/** The user's unsent messages of all rooms and all tabs. */
export interface OutboxSnapshot {
  /** In the order they were written. */
  readonly messages: readonly UnsentMessage[];
  /**
   * False if unsent messages or their edits would be lost when the page is closed: while the storage fails, also for another tab, and from
   * the `send` of files until they are saved. Messages are saved as soon as the storage works again.
   */
  readonly durable: boolean;
  /** Problem with the storage: full, denied, deleted, damaged, or without an answer for 3 s. Messages are sent nevertheless. */
  readonly error?: RoomkeeperError;
}

/** The messages that the server has not stored yet. */
export interface Outbox extends Readable<OutboxSnapshot> {
  /**
   * Sends a `refused` or `uncertain` message again, with the rest of its group. They keep their ids after `unauthorized`, `forbidden`,
   * `not_found` and `recreated`, and otherwise get new ones. It never brings back a deleted room.
   */
  readonly retry: (id: string) => void;
  /** Deletes a message and the rest of its group; a stream goes on without such a part. Returns false if an attempt to send it has already begun. */
  readonly discard: (id: string) => Promise<boolean>;
  /**
   * Waits until no message is `queued` or `sending`. Then it rejects with the `error` of a message that is `refused` or `uncertain`, unless
   * that had failed for an earlier client, or an earlier call has reported it. It also rejects if messages wait and the connection is
   * `failed`, `signed-out` or `closed`.
   */
  readonly drained: () => Promise<void>;
}
