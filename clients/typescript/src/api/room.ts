/** The public interface of a room. */
import type { AppAnswer, AppEvent, AppView, AppViewArgs, AppViewValue, TypedApp } from "./app.js";
import type { Consumer, ConsumerOptions } from "../types/consumer.js";
import type { Grant, GrantOptions, PresenceSnapshot, Signal } from "../types/members.js";
import type { Item, SendOptions, StreamOptions } from "../types/messages.js";
import type { Json, Readable, Unsubscribe } from "../types/values.js";
import type { RoomSnapshot, ViewSnapshot } from "../types/room.js";
import type { Description, NotifyOptions, NotifySetting, Seen } from "../types/conversation.js";
import type { FileElement, ShowOptions } from "../types/files.js";
import type { RoomSearchOptions, Search } from "../types/search.js";
import type { RoomWindow, StreamWriter, WindowOptions } from "../types/window.js";

/** A function that sends. The second signature lets it be a callback, as in `texts.forEach(room.send)`. */
export interface Send<Data, Result> {
  (data: Data, options: SendOptions | undefined): Result;
  (data: Data): Result;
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
   *
   * @example
   * ```ts
   * const question = room.send("Pizza today?");
   * room.send("Or soup", { ref: question }); // a reply
   * room.send("👍", { ref: question, unread: false }); // a reaction
   * ```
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
  /**
   * Sends a message that grows, such as a model's answer. Windows show it as one message with `parts`. Otherwise like `send`.
   *
   * @example
   * ```ts
   * const answer = room.stream({ type: "answer" });
   * answer.append({ text: "Hello, " });
   * answer.end({ text: "world" });
   * ```
   */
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
   *
   * @example
   * ```ts
   * const channel = room.window({ only: "roots" });
   * channel.subscribe(() => {
   *   for (const { data, replies } of channel.getSnapshot().messages) console.log(data, replies);
   * });
   * ```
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
   * Reads the room from a durable cursor of this user. Each item arrives at least once. Consumers cache nothing on the device.
   *
   * @example
   * ```ts
   * const consumer = client.room("purchases").consume("mailer");
   * for await (const item of consumer) {
   *   if (item.kind === "message") console.log(item.data);
   *   await consumer.commit();
   * }
   * ```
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
  /**
   * Sends something to all subscribers without storing it. Rejects with a `RoomkeeperError` if it fails.
   * With `reply: false`, the node saves its reply, so a refusal may go unnoticed.
   */
  readonly signal: (data: Json, options?: { readonly reply?: boolean }) => Promise<void>;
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
