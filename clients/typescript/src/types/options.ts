/** The settings of a client. */

import type { Transport, WebSocketConstructor } from "./connection.js";
import type { RoomkeeperError } from "./errors.js";
import type { Storage } from "./storage.js";

/** Settings of {@link Client}. */
export interface ClientOptions {
  /**
   * Addresses of one or more nodes, such as `http://127.0.0.1:7700`. Any node serves any room. The client starts with the first;
   * if a node fails, it tries the others in random order. Default: the page's own origin.
   */
  readonly url?: string | readonly string[];
  /** Whether to start at a random address of `url`, so that clients with the same list spread over the nodes. Default: false. */
  readonly spread?: boolean;
  /**
   * Returns a token for the current user. Called before each connection, before the current token expires and after a token was
   * refused. Throw `RoomkeeperError.signedOut()` if nobody is signed in. It is called again after any other error, if it returns
   * something that is not a token, and if it has not answered after 10 s.
   */
  readonly token?: () => string | Promise<string>;
  /** The user's name, for clusters without tokens (development). */
  readonly user?: string;
  /** Name of this device in presence lists. Default: a random name, kept in storage. */
  readonly device?: string;
  /**
   * Stores unsent messages and history. Default: IndexedDB in browsers, memory elsewhere. For Node.js there is
   * `fileStorage(folder)` in `@roomkeeper/client/node`.
   */
  readonly storage?: Storage;
  /**
   * Says who the user is while there is no token, for example a user id. It also names the default storage. Default: `user`, or
   * `"default"`. Without it, a client whose token callback throws takes the storage's last user.
   */
  readonly profile?: string;
  /** Whether to keep messages that are older than their room's `retain_ms`, in memory and on this device. Default: false. */
  readonly keepExpired?: boolean;
  /** Whether to connect immediately. Default: true. */
  readonly connect?: boolean;
  /** Default: the global `WebSocket`. Where there is none, the client uses the other transports. */
  readonly WebSocket?: WebSocketConstructor;
  /** The transports that the client may use. It takes the best that works. Default: all, or only `websocket` if `WebSocket` is set. */
  readonly transports?: readonly Transport[];
  /**
   * How many recently used rooms the client keeps. It forgets any other room, with its cached messages, once nothing subscribes to it and the
   * program has no reference to it. Default: all in browsers, 1,000 with a durable `storage`, and otherwise 10.
   */
  readonly recentRooms?: number;
  /** Receives what the client does and what fails. It replaces the client's own output to the console. */
  readonly log?: (entry: LogEntry) => void;
}

/** An event for {@link ClientOptions.log}. */
export interface LogEntry {
  /**
   * - `error`: the connection is `failed` or `signed-out`.
   * - `warn`: a connection was lost or could not be made, a message is `refused` or `uncertain`, or the storage failed.
   * - `info`: any other status of the connection.
   * - `debug`: the server answered a command with an error, which the client may handle by itself.
   */
  readonly level: "debug" | "info" | "warn" | "error";
  /** A short text without variable data, such as "the connection is online". */
  readonly message: string;
  readonly room?: string | undefined;
  /** The node that the client has connected to. */
  readonly url?: string | undefined;
  readonly error?: RoomkeeperError | undefined;
}
