/** Messages, sent and unsent. */

import type { Mentions } from "./conversation.js";
import type { RoomkeeperError } from "./errors.js";
import type { MessageFile, NewFile } from "./files.js";
import type { Json } from "./values.js";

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

/** An unsent message, edit or redaction, and its room. */
export interface UnsentMessage extends Message {
  readonly room: string;
  /** Set if it changes the message `ref`. `data` is `null` in a redaction, and in an edit of a message that has been redacted. */
  readonly action?: "edit" | "redact";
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

/** An entry of a room's list. */
export type Item<T = Json> = Message<T> | Gap;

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
  /** Sends files byte for byte. By default pictures lose their metadata, and videos their location. */
  readonly original?: boolean | undefined;
}

/** Options of `room.stream`. */
export interface StreamOptions extends SendOptions {
  /** Sends the remaining parts and the end after a refused part. Only for numbered parts, whose readers notice a gap. */
  readonly allowGaps?: boolean;
}
