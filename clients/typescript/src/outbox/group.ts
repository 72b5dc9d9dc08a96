/** The outbox's stored format. */
import type { ErrorCode, LargeFile, RefusedItem, RoomkeeperError } from "../types/errors.js";
import type { MessageFile } from "../types/files.js";
import type { Life, NewMessage } from "../wire/protocol.js";

/** Prefix of the groups' keys. */
export const OUTBOX = "o";
/**
 * Prefixes of the groups that are `withFiles`, and of the bytes of files. A listing of `OUTBOX` ends just before them, so releases without
 * files do not load them. Their wipe does see them, and keeps a key of `OUTBOX` if its value is a group of another user.
 */
export const FILE_OUTBOX = "o\uffff/f/";
export const BYTES = "o\uffff/b/";

/** The last character of a key of bytes: the file as it was attached, without its metadata, or its thumbnail. */
const VERSIONS = ["o", "e", "t"] as const;

/** The messages of one `send` or `sendAll`. The server stores all of them or none. */
export interface Group {
  /** Id of the first message. */
  readonly id: string;
  /** Groups are sent in the order of this; of `id` if it is missing. */
  readonly order?: string;
  readonly room: string;
  readonly messages: readonly NewMessage[];
  /** Set if its only message changes the message `ref`. A redaction's `data` is `null`. */
  readonly action?: "edit" | "redact";
  /** Set if it changes a refused message that a retry gives a new id. */
  readonly ofRefused?: true;
  /** The user who wrote it, if known. */
  readonly user?: string | undefined;
  /** Identifies the writer if no node had named the user yet: the token's issuer and subject, or the profile. */
  readonly login?: string | undefined;
  /** Set if the writer is unknown: the users who may see the group and retry it. Empty: all users. */
  readonly candidates?: readonly string[] | undefined;
  /** The life of the room at that time, if known. */
  readonly life?: string;
  /** When that room was created. It identifies the room across restores. */
  readonly created?: number | undefined;
  /** The lives that it continues. The client may return to a cluster that has one of them. */
  readonly lineage?: Life["lineage"];
  /** Set if it must not create the room, although it names no life. */
  readonly needsRoom?: true;
  /** Set if it was written for a room that may be private. Without `life`, it must not reach an open successor of this life. */
  readonly privateLife?: string | undefined;
  /** Time of writing, by this device's clock. */
  readonly written: number;
  /**
   * The server's time at the first attempt; missing if there was none. Groups with the same value were published together,
   * and are published together again.
   */
  readonly tried?: number;
  /** Set if it was queued again under the ids of an attempt whose result is unknown. */
  readonly mayBeStored?: true;
  /** Stored with the group before it or not at all, if neither was tried before. */
  readonly together?: boolean;
  /** Set if it is a part that may follow a refused part of its stream. */
  readonly allowGaps?: true;
  /** Set if its only message has files: the key of the bytes for each upload, thumbnails included. */
  readonly bytes?: Readonly<Record<string, string>>;
  /** Stored bytes beyond the sizes of its files: thumbnails, and the originals of pictures whose metadata was removed. */
  readonly extraSize?: number | undefined;
  /** Set until its pictures are prepared, by file. It is not uploaded before. */
  readonly pictures?: Readonly<Record<string, PicturePlan>> | undefined;
  /** How often a page that was opened after its writing has begun to prepare its pictures. */
  readonly restarts?: number;
  /** Set if it has files, or refers to an unsent message with files. Tabs of releases without files must not see it. */
  readonly withFiles?: true;
  /** Why the client stopped sending it. */
  readonly ended?: Ended;
}

export type Signature = Pick<Group, "written" | "user" | "login" | "candidates">;

export interface PicturePlan {
  /** The id for its thumbnail. It is chosen in advance, so that preparing the picture again gives the same message. */
  readonly thumbnail: string;
  /** Whether a picture keeps its metadata. */
  readonly isOriginal: boolean;
}

/** A refusal, or an unknown result that the server can no longer resolve. */
export interface Ended {
  readonly state: "refused" | "uncertain";
  readonly code: ErrorCode;
  readonly message: string;
  readonly retry: boolean;
  readonly items?: readonly RefusedItem[];
  readonly cause?: string | undefined;
  readonly until?: number | undefined;
  readonly file?: LargeFile | undefined;
}

/** The form in which an outbox stores an error. */
export function endedBy(state: Ended["state"], { code, message, retry, items, cause, until, file }: RoomkeeperError): Ended {
  return { state, code, message, retry, items, cause: typeof cause === "string" ? cause : undefined, until, file };
}

/** Whether a group has more than plain messages, which decides its key. */
function isExtended({ messages }: Pick<Group, "messages">): boolean {
  return messages.some(({ ref, unread, stream }) => (ref ?? unread ?? stream) !== undefined);
}

export function filesOf({ messages }: Pick<Group, "messages">): readonly MessageFile[] {
  return messages[0]!.files ?? [];
}

export function versionOf(key: string, version: (typeof VERSIONS)[number]): string {
  return key.slice(0, -1) + version;
}

/**
 * The keys that may have bytes of these groups, some of them twice. An original stays beside its cleaned copy, since a tab of an earlier
 * release may still name it.
 */
export function bytesOf(groups: readonly Group[]): string[] {
  const keys = groups.flatMap(({ bytes }) => Object.values(bytes ?? {}));
  return keys.flatMap((key) => VERSIONS.map((version) => versionOf(key, version)));
}

export function isSameAuthor(a: Group, b: Group): boolean {
  return a.user === b.user && a.login === b.login && `${a.candidates}` === `${b.candidates}`;
}

/** Whether a group only continues a stream. */
export function isPart({ messages }: Group): boolean {
  return messages.every(({ stream }) => stream === "part" || stream === "end");
}

/** Whether no attempt to send a group is open. */
export function isIdle(group: Group): boolean {
  return group.ended !== undefined || group.tried === undefined;
}

/** Stored groups are changed and deleted by this key, so its three prefixes must stay. */
export function keyOf(group: Group): string {
  if (group.withFiles) return FILE_OUTBOX + group.id;
  return `${OUTBOX}${isExtended(group) ? "2" : ""}/${group.id}`;
}

export function isGroup(value: unknown): value is Group {
  const group = value as Partial<Group> | undefined;
  return (
    typeof group?.id === "string" &&
    typeof group.room === "string" &&
    Array.isArray(group.messages) &&
    group.messages.length > 0 &&
    group.messages.every((message) => typeof message?.id === "string" && "data" in message)
  );
}

/** The fields that bind a group to a life. */
export function boundTo({ life, created, lineage }: Life): Pick<Group, "life" | "created" | "lineage"> {
  return { life, created, lineage };
}
