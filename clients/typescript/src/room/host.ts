import type { Account } from "../account.js";
import type { RoomCache } from "../cache.js";
import type { Connection } from "../connection.js";
import type { ThreadMarks } from "../conversation/threads.js";
import type { Delivery } from "../delivery.js";
import type { RoomkeeperError } from "../errors.js";
import type { Expiry } from "../expiry.js";
import type { Extras } from "../extras.js";
import type { Attachments } from "../files/attachments.js";
import type { Downloads } from "../files/downloads.js";
import type { KnownRooms } from "../known.js";
import type { Notices } from "../notices.js";
import type { SocketPool } from "../pool.js";
import type { Queue } from "../queue.js";
import type { Searches } from "../search/search.js";
import type { Summaries } from "../summaries.js";
import type { Vault } from "../vault.js";

/** The parts of the client that a room uses. */
export interface RoomHost {
  account: Account;
  connection: Connection;
  queue: Queue;
  delivery: Delivery;
  attachments: Attachments;
  downloads: Downloads;
  vault: Vault;
  cache: RoomCache;
  known: KnownRooms;
  expiry: Expiry;
  notices: Notices;
  consume: Extras["consume"];
  pool: SocketPool;
  summaries: Summaries;
  threads: ThreadMarks;
  searches: Searches;
  /** Counts the reasons to keep the room in memory, even if the program drops it. */
  hold: (isHeld: boolean) => void;
  /** Drops the room's expired messages from memory. As a task of `expiry`, it does not keep the room alive. */
  expire: () => void;
  /** The unread count or the last message may have changed. */
  summarize: () => void;
  /** The room was deleted or restored, so lists are outdated. */
  outdated: () => void;
  /** Deletes the messages of a room that nothing uses. */
  forget: () => void;
  /** These messages were redacted or erased. */
  redacted: (ids: ReadonlySet<string>) => void;
  /** The user has no grant for the room. */
  revoked: (error: RoomkeeperError) => void;
  /** Asks the server whether the user still has a grant. */
  verify: () => void;
  /** Shares the read position with other tabs. */
  read: (offset: number, life: string | undefined) => void;
}
