/** The public interface of `@roomkeeper/client`. */
import type { AppAnswer, AppEvent, AppView, AppViewArgs, AppViewValue, TypedApp, TypedRoomName } from "./app.js";
import type { Badges, CreateOptions, Description, Mentions, NotifyOptions, NotifySetting, Seen } from "./conversation/types.js";
import type { RoomkeeperError } from "./errors.js";
import type { MessageFile, NewFile, FileElement, ShowOptions } from "./files/types.js";
import type { GrantedRooms, RoomInfo } from "./inbox/types.js";
import type { RoomSearchOptions, Search, SearchOptions } from "./search/types.js";
import type { RoomWindow, StreamWriter, WindowOptions } from "./window/types.js";

/** Any value that JSON can hold. */
export type Json = null | boolean | number | string | readonly Json[] | { readonly [key: string]: Json | undefined };

/** Ends a subscription. Further calls have no effect. */
export type Unsubscribe = () => void;

/**
 * A value that changes over time, with the interface of React's `useSyncExternalStore`. Both functions work without `this`.
 */
export interface Readable<T> {
  /** Calls `listener` after each change until the returned function is called. */
  readonly subscribe: (listener: () => void) => Unsubscribe;
  /** Returns the current value: an immutable object, the same one until something changes. */
  readonly getSnapshot: () => T;
}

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
  /** Default: the global `WebSocket`. Node.js 20 has none, and uses the other transports unless it gets the one of the package `ws`. */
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

/** How frames travel, best first: a WebSocket, server-sent events with HTTP requests, or polling. All features work on each. */
export type Transport = "websocket" | "sse" | "poll";

/** A class with the interface of the browsers' `WebSocket`. */
export type WebSocketConstructor = new (url: string, protocols: string[]) => { close(): void };

/** State of the connection. Messages are queued in every state but `online`. */
export interface ConnectionSnapshot {
  /**
   * - `connecting`: connecting to a node.
   * - `online`: connected.
   * - `waiting`: the last attempt failed; the next one is at `retryAt`.
   * - `offline`: the device has no network (the client reconnects by itself), or `disconnect` was called.
   * - `signed-out`: the token was refused for 5 s, or nobody is signed in. Rooms are empty. Sign in, then call `connect`.
   * - `failed`: the server refuses this client; `error` says why. `connect` tries again.
   * - `closed`: `close` was called.
   */
  readonly status: "connecting" | "online" | "waiting" | "offline" | "signed-out" | "failed" | "closed";
  /** Why the client is not online. */
  readonly error?: RoomkeeperError;
  /** Time of the next attempt, in milliseconds since the Unix epoch. */
  readonly retryAt?: number;
  /** The user according to the server. Known after the first connection. */
  readonly user?: string;
  /** Number of the node that the client is connected to. */
  readonly node?: number;
  /** Address of that node. */
  readonly url?: string;
  /** The transport in use, while the client is online. */
  readonly transport?: Transport;
  /** How far this device's clock is ahead of the server's, in milliseconds. The client corrects for it. */
  readonly clockAheadMs?: number;
}

/**
 * Delivery state of a message.
 * - `queued`: saved on this device, waiting for its turn, its uploads or a connection.
 * - `sending`: being sent; the server has not confirmed it yet.
 * - `stored`: on the disks of a majority of the room's replicas, at `offset`.
 * - `refused`: the server refused it; `error` says why. The user can `outbox.retry` or `outbox.discard` it.
 * - `uncertain`: the server may have stored it, but can no longer tell. Sending it again could store it twice, so the user has
 *   to decide between `outbox.retry` and `outbox.discard`.
 */
export type MessageState = "queued" | "sending" | "stored" | "refused" | "uncertain";

/** A message of a room. */
export interface Message<T = Json> {
  readonly kind: "message";
  /** UUID of the message. It never changes, so it can be the key in a list. */
  readonly id: string;
  readonly state: MessageState;
  /** The content, after the latest edit. */
  readonly data: T;
  /** The user who sent it. */
  readonly from: string;
  /** Whether it was sent by this client's user. */
  readonly own: boolean;
  /** When the server stored it, or until then, when it was written. Milliseconds since the Unix epoch. */
  readonly time: number;
  /** Position in the room, from 1. Only of `stored` messages. */
  readonly offset?: number;
  /** Why it is `refused` or `uncertain`, or why the last attempt failed. */
  readonly error?: RoomkeeperError;
  /** Id of the message that it refers to, as a reply or a reaction does. */
  readonly ref?: string;
  /** Set if it does not count as unread. */
  readonly unread?: false;
  /** Whom it addresses. Edits keep this. */
  readonly mentions?: Mentions;
  /** Its files, if it has any. Edits keep them. */
  readonly files?: readonly MessageFile[];
  /** Set if it is a reply that stays in its thread. */
  readonly thread?: true;
  /** Set if an app sent it: `room` or `timer`. */
  readonly via?: string;
  /** Set if it opens a stream, or is a part of the stream `ref`. */
  readonly stream?: "open" | "part" | "end";
  /** Time of the latest edit. */
  readonly edited?: number;
  /** The user's newest edit or redaction of it that is in the outbox. A `refused` or `uncertain` one has been rolled back. */
  readonly change?: UnsentMessage;
  /** Set if the storage has failed to save it. Only this tab has it then, and closing the tab loses it. */
  readonly unsaved?: true;
}

/** Settings of one `send`. */
export interface SendOptions {
  /** Id of a message that this one refers to, as a reply or a reaction does. The server does not check that it exists. */
  readonly ref?: string;
  /** `false`: it does not count as unread, and never is a room's `last` message. */
  readonly unread?: boolean;
  /** Whom it addresses. The server does not look for names in `data`. Not with `unread: false`. */
  readonly mentions?: Mentions | undefined;
  /** Keeps a reply in its thread: it counts in the `unreadReplies` of the message `ref`, but not in the room's `unread` or `last`. */
  readonly thread?: boolean | undefined;
  /**
   * Up to 10 files, which wait in the outbox with the message. It is sent when they are uploaded; later messages wait for that only if
   * they refer to it. Throws a `RoomkeeperError` if a file is `too_large` or the outbox is full. Not for reactions, `claim`, several
   * messages at once, or rooms with the option `together`.
   */
  readonly files?: ArrayLike<NewFile> | null | undefined;
  /** Sends pictures byte for byte. By default they lose their metadata, such as the location. */
  readonly original?: boolean | undefined;
}

/** Options of `room.stream`. */
export interface StreamOptions extends SendOptions {
  /** Sends the remaining parts and the end after a refused part. Only for numbered parts, whose readers notice a gap. */
  readonly allowGaps?: boolean;
}

/** A function that sends. The second signature lets it be a callback, as in `texts.forEach(room.send)`. */
export interface Send<Data, Result> {
  (data: Data, options: SendOptions | undefined): Result;
  (data: Data): Result;
}

/** Messages that are missing from the list: those at offsets `first` to `last`, both inclusive. */
export interface Gap {
  readonly kind: "gap";
  /** A key for lists, unique among the items. */
  readonly id: string;
  readonly first: number;
  readonly last: number;
  /**
   * - `trimmed`: deleted by the room's retention.
   * - `not-loaded`: available on the server; `loadOlder` loads them.
   * - `unreadable`: `parse` threw an error, the content is not JSON, or it is `private` or `redacted`.
   */
  readonly reason: "trimmed" | "not-loaded" | "unreadable";
  /** Set if the room's app keeps the content of these messages private (`inputs: "private"`). */
  readonly private?: true;
  /**
   * Set if this was a message whose content was redacted or erased. The gap has that message's `id`; `first` and `last` are 0 if it is
   * still unsent.
   */
  readonly redacted?: Pick<Message, "from" | "own" | "time">;
  /** The `ref` of that message. */
  readonly ref?: string;
  /** The user's redaction, while it is in the outbox. */
  readonly change?: UnsentMessage;
}

/** Something that a token or a grant allows in a room. */
export type Action = "publish" | "subscribe" | "history" | "presence" | "create" | "delete" | "manage";

/** An entry of a room's log: `user` got a grant or lost it, or an operator erased that user's content. */
export interface AccessChange {
  readonly kind: "grant" | "revocation" | "erasure";
  readonly id: string;
  readonly offset: number;
  /** Who made the change. */
  readonly from: string;
  readonly time: number;
  readonly user: string;
  /** What the user may do after a `grant`; otherwise empty. */
  readonly actions: readonly Action[];
}

/** What a user may do in a granted room. */
export interface Grant {
  readonly user: string;
  readonly actions: readonly Action[];
  /** The first offset that the user can read. */
  readonly since: number;
  /** Set while the user is restricted. Only managers and that user see it. */
  readonly restrictedUntil?: number;
}

/** Settings of {@link Room.grant}. */
export interface GrantOptions {
  /** Default: `publish`, `subscribe`, `history` and `presence`. */
  readonly actions?: readonly Action[];
  /**
   * `now` hides everything before a new grant. `beginning` shows all that the granting user sees. Default: `beginning` for a new grant, and
   * no change for an existing one.
   */
  readonly since?: "now" | "beginning";
  /** `false`: a new member starts with nothing unread. */
  readonly unread?: boolean;
}

/** An edit or a redaction of the message `ref`, as a consumer receives it. */
export type MessageChange<T = Json> = Pick<Message, "id" | "from" | "time"> & { readonly ref: string } & (
    | { readonly kind: "edit"; readonly data: T }
    | { readonly kind: "redaction" }
  );

/** An entry of a room's log. Messages have their first content; edits follow. A gap's `offset` is its `last`. */
export type ConsumedItem<T = Json> = (Item<T> | MessageChange<T> | AccessChange) & { readonly offset: number };

/** Settings of {@link Room.consume}. */
export interface ConsumerOptions {
  /** Number of items that the server sends beyond the last commit; then the loop waits for a commit. 1 to 10,000; default 100. */
  readonly credit?: number;
  /** Called when the room was restored. Items from the offset `from` on were lost, and the loop receives others at their offsets. */
  readonly onRestore?: (restore: Pick<Restore, "from">) => void;
}

/**
 * Iterates once over a room's log, from the item after its cursor. The loop waits while there is no connection. It throws a
 * `RoomkeeperError` if the room is deleted, the server refuses the join, or the connection is `failed` or `signed-out`.
 */
export interface Consumer<T = Json> extends AsyncIterable<ConsumedItem<T>> {
  /**
   * Moves the cursor to `offset`, by default that of the last item received. Resolves when the server has stored it, after reconnecting if
   * necessary. The next consumer of this name receives everything after the cursor again.
   */
  readonly commit: (offset?: number) => Promise<void>;
  /** Ends the loop, also while it waits. So does `Client.close`. */
  readonly close: () => void;
}

/** An entry of a room's list. */
export type Item<T = Json> = Message<T> | Gap;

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

/** Someone who is in a room. */
export interface Member {
  readonly user: string;
  readonly device?: string;
  /** Since when, in milliseconds since the Unix epoch. */
  readonly since: number;
}

/** The members of a room. */
export interface PresenceSnapshot {
  /** One entry per device. Empty in rooms with more than 100 members; `count` is still correct. */
  readonly members: readonly Member[];
  readonly count: number;
  /** False while the list may be incomplete: before it is loaded, offline, and for some seconds after a change of owner. */
  readonly settled: boolean;
}

/** A message that is not stored, such as "is typing". */
export interface Signal<S = Json> {
  readonly from: string;
  readonly data: S;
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

/** Messages that the server holds back until they are confirmed. */
export interface Hold {
  readonly ids: readonly string[];
  /** When the server drops them, in milliseconds since the Unix epoch. */
  readonly expires: number;
  /** Stores them at consecutive offsets, which it returns. Idempotent. */
  readonly confirm: () => Promise<readonly number[]>;
  /** Drops them. Idempotent. */
  readonly rollback: () => Promise<void>;
}

/** A room. The client joins it for the first subscriber, and leaves it 2.5 seconds after the last one has unsubscribed. */
export interface Room<T = Json> extends Readable<RoomSnapshot<T>> {
  readonly name: string;
  /**
   * Sends a message, which appears in the list immediately. It is delivered exactly once: now, or as soon as there is a
   * connection, even after a reload. Returns its id. Throws a `TypeError` if JSON cannot hold `data` or a part of it, such as a
   * `Uint8Array`, a `Map` or `NaN`, and a `RoomkeeperError` with the code `client_closed` after `Client.close`.
   */
  readonly send: Send<T, string>;
  /** Sends messages as a group: the server stores all of them at consecutive offsets, or none. Returns their ids. */
  readonly sendAll: Send<readonly T[], readonly string[]>;
  /**
   * Sends a message as `send` does, and returns what the room's app answered; `null` if it gave no answer. Rejects with a
   * `RoomkeeperError` if the message is refused (`invalid`: by the app) or discarded. The message survives a reload and a connection that
   * is `failed` or `signed-out`; the promise does not.
   */
  readonly ask: Send<T, Promise<Json>>;
  /** Sends a message that grows, such as a model's answer. Windows show it as one message with `parts`. Otherwise like `send`. */
  readonly stream: (data: T, options?: StreamOptions) => StreamWriter;
  /**
   * Stores a message under the UUID `id`, so that the room decides between clients that use the same one. Resolves with false if the room
   * has another message with that id. An equal or redacted message of the same user counts as this one, so give `data` a random field.
   * It waits for a connection, but bypasses the outbox, and never creates the room. Rejects with a `RoomkeeperError` if it is refused.
   */
  readonly claim: (id: string, data: T, options?: SendOptions) => Promise<boolean>;
  /** Opens a stream as `claim` stores a message. Resolves with `undefined` if the id is taken. The parts use the outbox. */
  readonly claimStream: (id: string, data: T, options?: StreamOptions) => Promise<StreamWriter | undefined>;
  /**
   * Returns messages as people see them, with their replies counted and their reactions and parts attached: the newest ones, those around
   * a message or a time, or a thread. Equal options return the same object while it is in use.
   */
  readonly window: (options?: WindowOptions) => RoomWindow<T>;
  /**
   * Replaces the content of the message `id`. The list shows the edit immediately, and the outbox delivers it like a message. If the
   * server refuses it, the former content returns and the message's `change` says why. Returns the edit's id. A message that is untried or
   * `refused` is changed in the outbox instead.
   */
  readonly edit: (id: string, data: T) => string;
  /** Removes the content of the message `id` and of its edits, on the server and on all devices. An untried or `refused` one is discarded. Otherwise like `edit`. */
  readonly redact: (id: string) => string;
  /**
   * Adds a user to a granted room, or changes the user's actions. Needs `manage` and a connection. Like `revoke` and `grants`, it rejects
   * with a `RoomkeeperError`; after `timeout`, `unavailable` or `client_offline` the change may have been made.
   */
  readonly grant: (user: string, options?: GrantOptions) => Promise<void>;
  /** Removes a user from a granted room, which needs `manage`. Without an argument, this client's user leaves. */
  readonly revoke: (user?: string) => Promise<void>;
  /** Lists the grants by user. For the next page, pass `next` of the reply as `after`. `limit` is 1 to 1,000; default 100. */
  readonly grants: (query?: {
    readonly after?: string;
    readonly limit?: number;
  }) => Promise<{ readonly grants: readonly Grant[]; readonly next?: string }>;
  /** Replaces the room's `meta` or `receipts`. Needs `manage`. Like `notify` and `restrict`, it needs a connection and rejects as `grant` does. */
  readonly describe: (description: Description) => Promise<void>;
  /** Replaces the user's notification setting, on all devices. Without arguments, it restores the default. */
  readonly notify: (setting?: NotifyOptions) => Promise<NotifySetting>;
  /**
   * Keeps a user from sending and editing until a time, in milliseconds since the Unix epoch; 0 lifts that. The user still reads, and
   * redacts own messages. Needs `manage`.
   */
  readonly restrict: (user: string, until: number) => Promise<void>;
  /** How far each member has read. It is watched while something subscribes. Empty unless the room has `receipts` and at most 100 grants. */
  readonly seen: Readable<Seen>;
  /**
   * Returns a URL of a file or a thumbnail that works in `<img>`. It expires within an hour: ask again instead of keeping it.
   * An unsent file has a `blob:` URL. Otherwise it waits for a connection, and rejects with `not_found` if the user cannot read the file.
   */
  readonly fileUrl: (id: string) => Promise<string>;
  /**
   * Shows a file or a thumbnail in an element, and manages its `src`: a picture is loaded once, and a player keeps its position when it
   * needs a new link. Returns a function that empties the element. Call that before you remove the element or show another file in it.
   */
  readonly showFile: (id: string, element: FileElement, options?: ShowOptions) => () => void;
  /** Reads a whole file or thumbnail, and otherwise behaves like `fileUrl`. After an abort, it rejects with the signal's reason. */
  readonly download: (id: string, options?: { readonly signal?: AbortSignal | undefined }) => Promise<Blob>;
  /** Returns a new search in this room. Needs `history`. Messages that fail `parse` are left out. */
  readonly search: (q: string, options?: RoomSearchOptions) => Search<T>;
  /**
   * Reads the room from a durable cursor of this user: `for await (const item of consumer) { …; await consumer.commit(); }`. Each item
   * arrives at least once. Consumers cache nothing on the device.
   */
  readonly consume: (name: string, options?: ConsumerOptions) => Consumer<T>;
  /**
   * Loads the previous page: the newest messages that are missing. Offline, only what is stored on this device. Rejects with a
   * `RoomkeeperError` if the server refuses it.
   */
  readonly loadOlder: () => Promise<void>;
  /**
   * Iterates over new messages, and gaps between them, as they are stored: `for await (const item of room.follow())`. Joins
   * the room until the loop ends, as it does with `Client.close`. Throws a `RoomkeeperError` if the room is deleted or cannot be joined, or the
   * connection is `failed` or `signed-out`.
   */
  readonly follow: () => AsyncGenerator<Item<T>, never, void>;
  /** Marks the whole room as read; a window has its own `markRead`. `unread` drops at once; the user's other devices may learn of it some seconds later. */
  readonly markRead: () => void;
  /** Marks the messages up to this offset as read, like `markRead`. The read position never moves back. */
  readonly markReadUpTo: (offset: number) => void;
  /** Joins again after `deleted` or `failed`, and asks again for the views. It creates a deleted room again only if that was open. */
  readonly rejoin: () => void;
  /** The members. Subscribing to the list does not make this user a member; `enter` does. */
  readonly presence: Readable<PresenceSnapshot>;
  /** Makes this user a member until the returned function is called. */
  readonly enter: () => Unsubscribe;
  /** Sends something to all subscribers without storing it. Rejects with a `RoomkeeperError` if it fails. */
  readonly signal: (data: Json) => Promise<void>;
  /** Calls `listener` for each signal of another user. */
  readonly onSignal: (listener: (signal: Signal) => void) => Unsubscribe;
  /**
   * Publishes messages that become visible when they are confirmed. Needs a connection; the outbox is not involved.
   * @param ms time until the server drops them, at least 1
   */
  readonly hold: (data: readonly T[], ms: number) => Promise<Hold>;
  /**
   * Returns a view of the room's app, computed for `args`; the same object for the same view and arguments. The client watches it
   * while something subscribes. `V` is the type of its value.
   */
  readonly watch: <V = Json>(view: string, args?: Json) => Readable<ViewSnapshot<V>>;
}

/** A room whose events, answers and views have the types of the app `A`. */
export interface AppRoom<A extends TypedApp, T = Json> extends Omit<Room<T>, "send" | "sendAll" | "ask" | "watch"> {
  readonly send: Send<AppEvent<A>, string>;
  readonly sendAll: Send<readonly AppEvent<A>[], readonly string[]>;
  readonly ask: <Type extends AppEvent<A>["type"]>(
    event: AppEvent<A> & { readonly type: Type },
    options?: SendOptions,
  ) => Promise<AppAnswer<A, Type>>;
  readonly watch: <View extends AppView<A>>(view: View, ...args: AppViewArgs<A, View>) => Readable<ViewSnapshot<AppViewValue<A, View>>>;
}

/** An unsent message, edit or redaction, and its room. */
export interface UnsentMessage extends Message {
  readonly room: string;
  /** Set if it changes the message `ref`. `data` is `null` in a redaction, and in an edit of a message that has been redacted. */
  readonly action?: "edit" | "redact";
}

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
   * Resolves when no message is `queued` or `sending`; those that remain in the snapshot are `refused` or `uncertain`. Rejects with a
   * `RoomkeeperError` if messages wait and the connection is `failed`, `signed-out` or `closed`.
   */
  readonly drained: () => Promise<void>;
}

/** A connection to a cluster, and the data stored on this device. */
export interface Client {
  readonly connection: Readable<ConnectionSnapshot>;
  readonly outbox: Outbox;
  /** Returns a room; the same object for the same name. The client joins it when something subscribes. */
  readonly room: {
    <A extends TypedApp, T = Json>(name: TypedRoomName<A>, options?: RoomOptions<T>): AppRoom<A, T>;
    <T = Json>(name: string, options?: RoomOptions<T>): Room<T>;
  };
  readonly grantedRooms: GrantedRooms;
  /**
   * Creates a room; rejects with `already_exists` if there is one, and with `bad_request` for an unknown option.
   * With `access: "granted"`, only users with a grant can use it, and this user gets all actions.
   * Other rooms need no call: the first join or message creates them.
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
   * Call this with `true` while the application is in the background, to save battery: heartbeats slow down from about 5 s to about 22 s.
   * Messages still arrive at once, but a lost connection is noticed later, and the user's presence ends later.
   */
  readonly setBackground: (isInBackground: boolean) => void;
  /** Ends the client. Unsent messages stay on the device, and the next client sends them. This one refuses further messages. */
  readonly close: () => Promise<void>;
  /**
   * Ends the client and deletes its user's data on this device, including unsent messages: check `outbox` first. The user's other tabs
   * become `signed-out`. The data of other users stays.
   */
  readonly wipe: () => Promise<void>;
  /**
   * Whether this is a picture or a recording that `send` cannot clean of a location, such as a video or a raw photo. It does not tell
   * whether the file has one. Documents and archives are not examined.
   */
  readonly mayKeepLocation: (file: NewFile) => Promise<boolean>;
}

/** Stores a client's data as key-value pairs. Keys sort as strings; values are plain objects, as `structuredClone` copies them. */
export interface Storage {
  /** Whether the data survives the process or page. */
  readonly durable: boolean;
  /** Returns the entries with `from` <= key < `to`, sorted by key: all of them, or the last `limit`. */
  readonly read: (from: string, to: string, limit?: number) => Promise<readonly Entry[]>;
  /**
   * Stores entries, and deletes those with the value `undefined`, atomically. Resolves when the changes would survive a
   * crash.
   */
  readonly write: (entries: readonly Entry[]) => Promise<void>;
  readonly close: () => Promise<void>;
  /** Removes replaced and deleted values from the medium, if the storage keeps them. Called soon after content was redacted. */
  readonly compact?: () => Promise<void>;
  /**
   * Sets the function to call when stored data may be gone though `write` has resolved, for example because the user has deleted the
   * site's data. The client then writes its unsent messages again.
   */
  readonly onLoss?: (listener: () => void) => void;
  /**
   * In browsers: a name that all tabs with the same data have in common. The tabs use it for a Web Lock and a
   * BroadcastChannel, to elect the one that sends for all.
   */
  readonly sharedAs?: string;
}

/** A key and its value. */
export type Entry = readonly [key: string, value: unknown];
