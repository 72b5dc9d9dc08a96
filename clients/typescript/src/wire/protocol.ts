/** The parts of the protocol (docs/protocol.md) that this client uses. */
import type { Badges, Mentions, NotifyLevel, ShownMeta, Seen, UnreadThread } from "../types/conversation.js";
import type { ErrorCode, RefusedItem } from "../types/errors.js";
import { RoomkeeperError } from "../types/errors.js";
import type { MessageFile } from "../types/files.js";
import type { SearchOptions } from "../types/search.js";
import type { Action, Grant, GrantOptions, Member } from "../types/members.js";
import type { Json } from "../types/values.js";

/** The consumer whose cursor is the user's read position. All devices of a user share it. */
export const READER = "read";

/** A user's private room: by default the one in which the server announces their grants and revocations. */
export function ownRoomOf(user: string, name = "grants"): string {
  return `~${user.replaceAll("%", "%25").replaceAll(":", "%3A")}:${name}`;
}

/** Whether the client follows this room by itself: the user's notices or blocks. */
export function isFollowedByClient(room: string, user = ""): boolean {
  return room === ownRoomOf(user) || room === ownRoomOf(user, "blocks");
}

/** The most items or messages that one read may ask for. */
export const LIMIT_MAX = 1_000;

export interface Item {
  offset: number;
  id: string;
  from: string;
  time: number;
  /** Missing in binary messages, in those that only the room's app sees, and in item kinds that this client does not know. */
  data?: Json;
  data_b64?: string;
  /** Set in items that are not messages. */
  kind?: string;
  /** When it was written, if its sender has said so. */
  sent?: number;
  /** Set if an app sent it. */
  via?: string;
  ref?: string;
  unread?: boolean;
  mentions?: Mentions;
  files?: readonly MessageFile[];
  thread?: boolean;
  redacted?: boolean;
  stream?: "open" | "part" | "end";
  /** In pages and summaries: the time of the edit whose content is in `data`. */
  edited?: number;
  /** Of an edit. */
  content?: Json;
  content_b64?: string;
  /** Of a grant, a revocation or an erasure. */
  user?: string;
  actions?: Action[];
}

/** How many users have reacted with the same data. */
export interface Total {
  data: Json;
  users: number;
  own?: string[];
}

/** A message in its latest state. */
export interface Current extends Item {
  replies?: number;
  reactions?: number;
  latest_reactions?: Item[];
  reaction_totals?: Total[];
  unread_replies?: number;
  parts?: Json[];
  progress?: "streaming" | "ended" | "abandoned";
}

export interface PageQuery {
  from: "latest" | { id: string } | { time: number } | { offset: number };
  direction: "forward" | "backward" | "around";
  limit: number;
  ref?: string;
  only?: "roots" | undefined;
  threads?: true;
}

/** Messages, oldest first. A page reflects all items below `head`. */
export interface Page {
  items: Current[];
  previous?: number;
  next: number;
  head: number;
}

/** A room's line in the user's inbox. It reflects the items from `first` to below `head`. */
export interface Summary {
  life: string;
  first: number;
  head: number;
  committed: number;
  unread: number;
  last?: Current;
  actions?: Action[];
  granted_at?: number;
  retain_ms?: number;
  /** How many clients have the room open, from 100 on. */
  readers?: number;
  /** Names this value in a later watch. */
  tag?: string;
  mentions?: number;
  replies?: number;
  thread_unread?: number;
  thread_mentions?: number;
  threads?: UnreadThread[];
  /** Set if an answer or the grant has marked more than `committed`. */
  read?: number;
  meta?: ShownMeta;
  members?: string[];
  member_count?: number;
  receipts?: true;
  default_level?: "mentions";
  notify?: Setting;
  restricted_until?: number;
  seen?: Seen;
}

/** A user's notification setting. */
export interface Setting {
  level?: NotifyLevel | undefined;
  muted_until?: number | undefined;
}

/** A message of a publish, an edit or a redaction. */
export interface NewMessage {
  readonly id: string;
  readonly sent?: number;
  readonly data: Json;
  readonly ref?: string;
  readonly unread?: false;
  readonly mentions?: Mentions;
  readonly files?: readonly MessageFile[];
  readonly thread?: true;
  readonly stream?: "open" | "part" | "end";
  /** How many parts the stream must have before this part or end. */
  readonly part_index?: number;
}

export interface HelloOk {
  node: number;
  user: string;
  time?: number;
  expires?: number;
  /** When the last erasure of the user's name began. */
  erased?: number;
  /** The addresses of all nodes. */
  nodes?: string[];
  heartbeat_ms: [number, number];
  limits: { max_frame: number; max_message: number; max_batch: number; max_file_bytes?: number };
}

export interface JoinOk {
  owner: number;
  life: string;
  /** Oldest offset that is kept; offset of the next new message; first offset of this subscription. */
  first: number;
  next: number;
  from: number;
  members?: number;
  committed?: number;
  current?: Life;
  /** The start of the user's grant. */
  since?: number;
  retain_ms?: number;
  unread?: number;
}

export interface RoomEntry {
  room: string;
  messages: number;
  members?: number;
  owner?: number;
  actions?: Action[];
  /** For the `consumer` that the command has named. */
  unread: number;
  last?: Item;
  retain_ms?: number;
}

export type From = "beginning" | "committed" | { last: number } | { offset: number } | { range: [number, number] };

/** The room of a command. With `life`, the command does not create it. */
export interface Target {
  room: string;
  life?: string | undefined;
}

/** One life of a room. Older stored data gives only `life`. */
export interface Life {
  readonly life: string;
  /** When the room was created. A restore keeps it. */
  readonly created?: number | undefined;
  readonly access?: "token" | "granted";
  /** Set if it was restored or imported. Its items below `next` are those of that life. */
  readonly lineage?: readonly { readonly life: string; readonly next: number }[] | undefined;
}

/** The fields of `create` and `describe` that say what a room is. */
interface Described {
  meta?: Json;
  receipts?: boolean | undefined;
}

interface NewRoom extends Described {
  room: string;
  options: { access?: "token" | "granted" };
  members?: readonly { user: string; actions?: readonly Action[] }[] | undefined;
  if_missing?: boolean | undefined;
  by?: string | undefined;
}

interface SearchQuery extends Partial<Target>, Omit<SearchOptions, "fromTime" | "toTime"> {
  q: string;
  from_time?: number | undefined;
  to_time?: number | undefined;
  after?: string | undefined;
}

interface SearchPage {
  hits: { room: string; life: string; message: Current; snippet: string[] }[];
  next?: string;
  searched_to?: number;
  incomplete?: boolean;
}

/** Fields and reply of each command. */
export interface Commands {
  hello: [{ token?: string; user?: string; device?: string; client: string; background?: boolean; features: readonly string[] }, HelloOk];
  join: [Target & { from: From | "latest"; consumer?: string; credit?: number; presence?: boolean; skip_items?: boolean }, JoinOk];
  life: [{ room: string }, Life];
  leave: [{ room: string }, unknown];
  publish: [
    Target & { messages: NewMessage[]; hold_ms?: number; expect?: number },
    { offsets: number[]; expires?: number; answers?: Json[] },
  ];
  edit: Commands["publish"];
  redact: [Target & { messages: Omit<NewMessage, "data">[] }, Commands["publish"][1]];
  create: [NewRoom, { life: string; existed?: boolean }];
  describe: [Target & Described, unknown];
  notify: [Target & Setting & { user?: string | undefined; sent?: number | undefined }, Setting];
  restrict: [Target & { user: string; until: number }, unknown];
  unread: [{ users?: readonly string[] | undefined; prefix?: string | undefined }, Badges];
  search: [SearchQuery, SearchPage];
  links: [Target & { files: readonly string[] }, { links: Record<string, string>; expires: number }];
  grant: [Target & { user: string } & GrantOptions, unknown];
  revoke: [Target & { user?: string }, unknown];
  grants: [Target & { after?: string; limit?: number }, { grants: (Grant & { restricted_until?: number })[]; next?: string }];
  signal: [Target & { data: Json }, unknown];
  history: [Target & { from: From; limit?: number }, { items: Item[]; next: number }];
  page: [Target & PageQuery, Page];
  commit: [Target & { consumer: string; offset: number; lazy?: boolean }, { committed: number }];
  heartbeat: [{ rooms: Record<string, { here: boolean; upto?: number; seen?: string[] }> }, unknown];
  confirm: [{ room: string; ids: string[] }, { offsets: number[] }];
  rollback: [{ room: string; ids: string[] }, unknown];
  rooms: [
    { prefix?: string; after?: string; limit?: number; granted?: boolean; consumer?: string; last?: boolean; partial?: boolean },
    { rooms: RoomEntry[]; next?: string; incomplete?: boolean },
  ];
  delete: [{ room: string }, unknown];
  watch: [ViewRef & Target, { value: Json }];
  unwatch: [ViewRef, unknown];
  summaries: [{ rooms: Record<string, string> }, { failed?: { room: string; error: WireError }[]; pending?: string[] }];
}

/** Names a view of a room's app. */
export interface ViewRef {
  room: string;
  view: string;
  args?: Json;
}

export interface WireError {
  code: string;
  cause?: string;
  message: string;
  retry: boolean;
  until?: number;
  retry_after_ms?: number;
  items?: RefusedItem[];
  first?: number;
}

export interface Presence {
  room: string;
  joined?: Member[];
  left?: Member[];
  members?: Member[];
  count?: number;
  settled?: boolean;
}

export interface ViewPush extends ViewRef {
  value?: Json;
  /**
   * In place of `value`: the fields that differ from the watch's previous push, with `null` for one that has disappeared.
   * Only a summary has them, so the push does not name its view.
   */
  changes?: Record<string, Json>;
  /** Why it has no value now. */
  error?: WireError;
}

/** The whole value of a push, given that of the previous one. `undefined` if it has an error, or continues a watch that has ended. */
export function valueAfter(previous: Json | undefined, { value, changes }: Pick<ViewPush, "value" | "changes">): Json | undefined {
  if (!changes || !previous) return value;
  return Object.fromEntries(Object.entries({ ...(previous as object), ...changes }).filter(([, field]) => field !== null));
}

/** A push; it has one of these fields. */
export interface Push {
  messages?: { room: string; items: Item[] };
  sync?: { room: string; items: Item[] };
  presence?: Presence;
  signal?: { room: string; from: string; data: Json };
  deleted?: { room: string; life: string };
  view?: ViewPush;
  resumed?: { room: string; owner: number };
  moved?: { room: string; url?: string; retry_after_ms?: number };
}

export type Frame = Push & { id?: number; ok?: unknown; error?: WireError };

/** An error reply of the server. */
export class ServerError extends RoomkeeperError {
  /** With `trimmed`: the oldest offset that is kept. */
  readonly first: number | undefined;

  constructor(error: WireError) {
    super(error.code as ErrorCode, error.message, error.retry, {
      ...(error.retry_after_ms === undefined ? {} : { retryAfterMs: error.retry_after_ms }),
      ...(error.items ? { items: error.items } : {}),
      cause: error.cause,
      until: error.until,
    });
    this.first = error.first;
  }
}

/** The error of a socket that the server has closed for its token. The reason ends with the cause, in brackets. */
export function tokenRefused(reason: string): RoomkeeperError {
  const [, message = reason, cause] = /^(.*) \[(\w+)\]$/.exec(reason) ?? [];
  return new RoomkeeperError("unauthorized", message, false, { cause });
}

/** No room has this life. A command names it to find out whether its room exists, without creating that room. */
export const NO_LIFE = "0-0-0";

/** Whether the room, or the life that the command named, does not exist. */
export function isGone(error: RoomkeeperError | undefined): boolean {
  return error?.code === "not_found" || error?.code === "recreated";
}

export function roomDeleted(): RoomkeeperError {
  return new RoomkeeperError("recreated", "the room was deleted", false);
}

/** Whether the user's grant, as opposed to the token, does not allow the command. */
export function isNoGrant(error: unknown): boolean {
  return error instanceof RoomkeeperError && error.cause === "no_grant";
}

/** Whether a command that failed with this error may have been executed nevertheless. */
export function isUnknown(error: unknown): boolean {
  return !(error instanceof RoomkeeperError) || ["timeout", "unavailable", "internal", "client_offline"].includes(error.code);
}
