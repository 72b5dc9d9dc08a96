/** The public interface of searches. */
import type { RoomkeeperError } from "./errors.js";
import type { Message } from "./messages.js";
import type { Json, Readable } from "./values.js";
import type { Relations } from "./window.js";

/** Narrows a search in one room. */
export interface RoomSearchOptions {
  /** Only messages of this user. */
  readonly author?: string | undefined;
  /** Only replies to the message with this id. */
  readonly ref?: string | undefined;
  /** Only messages with files. The query may then be blank. */
  readonly has?: "file" | undefined;
  /** Limits of a message's time, in milliseconds since the Unix epoch. */
  readonly fromTime?: number | undefined;
  readonly toTime?: number | undefined;
  /** Where the text is in `data`, as JSON pointers. Default: `["", "/text"]`. */
  readonly fields?: readonly string[] | undefined;
  /** Most hits of one load. 1 to 100. */
  readonly limit?: number | undefined;
}

/** Narrows a search in all rooms that `client.rooms` would list. */
export interface SearchOptions extends RoomSearchOptions {
  readonly prefix?: string | undefined;
  /** Only the rooms in which the user has a grant. */
  readonly granted?: boolean | undefined;
  /** Leaves out rooms without an owner instead of waiting for them. The snapshot then has `incomplete`. */
  readonly partial?: boolean | undefined;
}

/** A message that matches. `room.window({ around: message.id })` opens it. */
export interface SearchHit<T = Json> {
  readonly room: string;
  readonly life: string;
  /** The message as it was when it was found. A stream has its first parts. */
  readonly message: Message<T> & Partial<Pick<Relations, "parts" | "progress">>;
  /** An excerpt as plain text. The strings at odd positions are the matches. */
  readonly snippet: readonly string[];
}

/** What a search has found so far. */
export interface SearchSnapshot<T = Json> {
  /**
   * - `idle`: nothing has been asked for, or the query is blank without `has`.
   * - `loading`: waits for hits, or for a connection.
   * - `ready`: the last load has ended.
   * - `failed`: `error` says why. `loadMore` tries again.
   */
  readonly status: "idle" | "loading" | "ready" | "failed";
  readonly error?: RoomkeeperError;
  /** Newest first. */
  readonly hits: readonly SearchHit<T>[];
  /** Whether `loadMore` may find more. */
  readonly hasMore: boolean;
  /** How far back it has looked, in milliseconds since the Unix epoch. */
  readonly searchedTo?: number;
  /** Set if some rooms were left out. */
  readonly incomplete?: true;
}

/** One search. It begins with the first subscriber or the first `loadMore`, and pauses when the last subscriber leaves. */
export interface Search<T = Json> extends Readable<SearchSnapshot<T>> {
  /** Searches on until it has more hits or reaches the end. Calls during a load share it. Rejects with the snapshot's `error`. */
  readonly loadMore: () => Promise<void>;
}
