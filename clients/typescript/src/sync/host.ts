import type { Connection } from "../connection/connection.js";
import type { SocketPool } from "../connection/pool.js";
import type { Account } from "../device/account.js";
import type { RoomCache } from "../device/cache.js";
import type { Expiry } from "../device/expiry.js";
import type { KnownRooms } from "../device/known.js";
import type { Attachments } from "../files/attachments.js";
import type { Downloads } from "../files/downloads.js";
import type { Delivery } from "../outbox/delivery.js";
import type { Queue } from "../outbox/queue.js";
import type { Vault } from "../storage/vault.js";
import type { RoomkeeperError } from "../types/errors.js";
import type { Consume } from "./consumer.js";
import type { Searches } from "./search.js";
import type { Summaries } from "./summaries.js";
import type { ThreadMarks } from "./threads.js";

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
  /** Counts the reasons to follow the user's notices of grants. */
  notices: { use: (used: boolean) => void };
  consume: Consume;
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
