/** The settings and the snapshots of a room. */

import type { RoomkeeperError } from "./errors.js";
import type { AccessChange } from "./members.js";
import type { Item, Message } from "./messages.js";
import type { Json } from "./values.js";

/** Settings of {@link Client.room}. For each one, the first call that sets it counts, even if the room is already open. */
export interface RoomOptions<T> {
  /**
   * Validates the content of received messages and determines the type of `data`, for example zod's `schema.parse`. If it
   * throws, the message becomes a {@link Gap}.
   */
  readonly parse?: (data: Json) => T;
  /** Number of messages to load at first, and with each `loadOlder`. 1 to 1,000; default 50. */
  readonly page?: number;
  /**
   * Whether messages that wait to be sent belong together: the server stores all that were written offline, or none. If it refuses one of
   * them, all are `refused`, and `outbox.retry` and `outbox.discard` concern all. At most 1,000 messages and 1 MiB; more are refused.
   * Default: false.
   */
  readonly together?: boolean;
}

/** A restore or an import has taken a room back to an earlier point of its history. */
export interface Restore {
  /** The first offset that was not kept. New items reuse the offsets from here on. */
  readonly from: number;
  /** The ids of the loaded messages that were lost. Empty, with `from` 1, if the room cannot tell which it has kept. */
  readonly lost: readonly string[];
}

/** What the client knows about a room. Also available offline. */
export interface RoomSnapshot<T = Json> {
  /**
   * - `idle`: not joined, because there are no subscribers.
   * - `loading`: nothing to show yet.
   * - `live`: up to date.
   * - `stale`: shows stored messages until the room is joined again.
   * - `deleted`: the room was deleted, and so was this device's copy. `rejoin` joins a new room of that name.
   * - `failed`: the server refused the join; `error` says why. `rejoin` tries again. Also while the connection is `failed` or `signed-out`.
   */
  readonly status: "idle" | "loading" | "live" | "stale" | "deleted" | "failed";
  readonly error?: RoomkeeperError;
  /**
   * Set with `failed` if the user has no grant for the room, or has lost it. This device's copy has been deleted. After a new grant the
   * room joins again by itself.
   */
  readonly revoked?: true;
  /** The latest restore that this client has followed: a new object for each. The room continues by itself. */
  readonly restored?: Restore;
  /** Messages and gaps, oldest first. Unsent messages are last, in the order they were written. */
  readonly items: readonly Item<T>[];
  /** `items` without the gaps. */
  readonly messages: readonly Message<T>[];
  /** The grants, revocations and erasures between the loaded messages, oldest first. Missing if there are none. */
  readonly accessChanges?: readonly AccessChange[];
  /** Whether `loadOlder` can load more. */
  readonly hasOlder: boolean;
  readonly loadingOlder: boolean;
  /** Number of other users' messages after the read position, which all devices of this user share. */
  readonly unread: number;
  /** The read position: the offset of the last item that was marked as read, or 0. The client always sets it. */
  readonly read?: number;
  /** Number of the node that owns the room. It changes when that node fails or hands the room over. */
  readonly owner?: number;
}

/** A view of a room's app, as far as the client knows it. */
export interface ViewSnapshot<V = Json> {
  /**
   * - `idle`: not watched, because there are no subscribers.
   * - `loading`: there is no value yet.
   * - `live`: up to date.
   * - `stale`: shows the last value until the client is connected again, or the room has an owner.
   * - `failed`: the app refused to show it or failed, or the room was deleted; `error` says why. It is `live` again as soon as
   *   there is a value. Also while the connection is `failed` or `signed-out`.
   */
  readonly status: "idle" | "loading" | "live" | "stale" | "failed";
  /** The last value. */
  readonly value?: V;
  readonly error?: RoomkeeperError;
}
