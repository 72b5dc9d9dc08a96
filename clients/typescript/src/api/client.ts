/** The public interface of a client. */

import type { ConnectionSnapshot } from "../types/connection.js";
import type { Badges, CreateOptions } from "../types/conversation.js";
import type { NewFile } from "../types/files.js";
import type { GrantedRooms, RoomInfo } from "../types/inbox.js";
import type { Outbox } from "../types/outbox.js";
import type { RoomOptions } from "../types/room.js";
import type { Search, SearchOptions } from "../types/search.js";
import type { Json, Readable } from "../types/values.js";
import type { TypedApp, TypedRoomName } from "./app.js";
import type { AppRoom, Room } from "./room.js";

/** A connection to a cluster, and the data stored on this device. */
export interface Client {
  /** The status of the connection. */
  readonly connection: Readable<ConnectionSnapshot>;
  /** The unsent messages of all rooms. */
  readonly outbox: Outbox;
  /** Returns a room; the same object for the same name. The client joins it when something subscribes. */
  readonly room: {
    <A extends TypedApp, T = Json>(name: TypedRoomName<A>, options?: RoomOptions<T>): AppRoom<A, T>;
    <T = Json>(name: string, options?: RoomOptions<T>): Room<T>;
  };
  /**
   * The inbox: a live list of the user's private channels, with their unread counts.
   *
   * @example
   * ```ts
   * client.grantedRooms.subscribe(() => {
   *   for (const { name, unread } of client.grantedRooms.getSnapshot().rooms) console.log(name, unread);
   * });
   * ```
   */
  readonly grantedRooms: GrantedRooms;
  /**
   * Creates a room; rejects with `already_exists` if there is one, and with `bad_request` for an unknown option.
   * With `access: "granted"`, only users with a grant can use it, and this user gets all actions.
   * Other rooms need no call: the first join or message creates them.
   *
   * @example
   * ```ts
   * await client.createRoom("group:bicycle", { members: ["ann", "bob"], meta: { title: "Red bicycle" }, ifMissing: true });
   * ```
   */
  readonly createRoom: {
    (name: string, options: CreateOptions & { readonly ifMissing: true }): Promise<{ readonly existed: boolean }>;
    (name: string, options?: CreateOptions): Promise<void>;
  };
  /**
   * Asks the server for the badges of up to 100 users, by default for this user's. Naming others needs `manage` in the token. Needs a
   * connection.
   */
  readonly unread: (users?: readonly string[], options?: { readonly prefix?: string }) => Promise<Badges>;
  /** Returns a new search in the rooms whose history the user may read. */
  readonly search: (q: string, options?: SearchOptions) => Search;
  /** Lists rooms by name. For the next page, pass `next` of the reply as `after`; it is missing on the last page. */
  readonly rooms: (query?: {
    readonly prefix?: string;
    readonly after?: string;
    /** 1 to 1,000; default 100. */
    readonly limit?: number;
    /** Only the rooms in which the user has a grant. */
    readonly granted?: boolean;
    /** Adds each room's `last` message. */
    readonly last?: boolean;
  }) => Promise<{ readonly rooms: readonly RoomInfo[]; readonly next?: string }>;
  /** Deletes a room and all its messages. */
  readonly deleteRoom: (name: string) => Promise<void>;
  /** Connects now: after `disconnect`, after signing in, or instead of waiting for the next attempt. */
  readonly connect: () => void;
  /** Goes offline until `connect`. Messages are queued. */
  readonly disconnect: () => void;
  /**
   * With `true`, heartbeats slow down from about 7 s to about 22 s. Messages still arrive at once, but a lost connection is noticed later,
   * and the user's presence ends later. The client calls this itself whenever its page or app is hidden or shown.
   */
  readonly setBackground: (isInBackground: boolean) => void;
  /**
   * Ends the client, which refuses further messages at once. A durable storage keeps the unsent ones, and the next client sends them.
   * Otherwise this first goes on sending for up to 10 s, and rejects if a message is lost: with its refusal, unless a call has already
   * reported that, or with `client_closed`. The client is closed in either case.
   */
  readonly close: {
    /** `discard` gives up the messages that the storage cannot keep: `close` neither waits nor rejects for them. */
    (options: { readonly discard?: boolean }): Promise<void>;
    // A signature of its own, so that `close` fits wherever a listener is expected.
    (): Promise<void>;
  };
  /**
   * Ends the client and deletes its user's data on this device, including unsent messages: check `outbox` first. The user's pushes
   * end, and their other tabs become `signed-out`. The data and pushes of other users stay. Rejects with `client_storage` if the storage
   * fails or does not answer; you can then call it again.
   */
  readonly wipe: () => Promise<void>;
  /**
   * Whether this is a picture or a recording that `send` cannot clean of a location, such as a raw photo. It does not tell
   * whether the file has one. Documents and archives are not examined.
   */
  readonly mayKeepLocation: (file: NewFile) => Promise<boolean>;
}
