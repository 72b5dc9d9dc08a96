/** Objects from the cluster keep the protocol's field names. Times are milliseconds since the Unix epoch. */

export type Json = null | boolean | number | string | Json[] | { [key: string]: Json };
export type Action = "publish" | "subscribe" | "history" | "presence" | "create" | "delete" | "manage";
/** `member` allows `publish`, `subscribe`, `history` and `presence`, but only in rooms where the user has a grant. */
export type TokenAction = Action | "member";
export type Method = "GET" | "POST" | "PUT" | "PATCH" | "DELETE";

/** A room's description, of up to 4,096 bytes. By convention it has `title` and `picture`. */
export type Meta = Record<string, Json>;

export interface ErrorDetails {
  code: string;
  /** Tells apart errors of one code, such as `no_grant`. */
  cause?: string;
  message: string;
  retry?: boolean;
  /** With the cause `restricted`: when the restriction ends, in milliseconds since 1970. */
  until?: number;
  retry_after_ms?: number;
  items?: { index: number; id: string; reason: string }[];
  [field: string]: unknown;
}

export interface NewRoom {
  /** Up to 100 users. */
  members?: readonly (string | { user: string; actions?: readonly Action[] })[];
  /** The user who invites the members. The call is `forbidden` if one of them has blocked that user. */
  by?: string;
  meta?: Meta;
  /** Lets members see how far the others have read. */
  receipts?: boolean;
  /** Leaves an existing room unchanged, which makes the call safe to repeat. */
  ifMissing?: boolean;
  /** The protocol's options, such as `retain_ms`. With `access: "token"`, the room is open to every token whose rights cover it. */
  options?: Record<string, Json>;
}

export interface Created {
  life: string;
  existed?: true;
}

export interface ListedRoom {
  room: string;
  life: string;
  first: number;
  next: number;
  messages: number;
  /** The caller's grant. */
  actions?: Action[];
}

export interface GrantOptions {
  actions?: readonly Action[];
  /** `now` hides the earlier messages from a new member. */
  since?: "beginning" | "now";
  /** With `false`, a new member starts with nothing unread. */
  unread?: boolean;
  /** The user who invites. A new grant is `forbidden` if its user has blocked them. */
  by?: string;
}

export interface Grant {
  user: string;
  actions: Action[];
  since: number;
  restricted_until?: number;
}

export interface Mentions {
  users?: string[];
  all?: boolean;
}

export interface PublishOptions {
  /** A UUID. A room stores each id once. */
  id?: string | undefined;
  ref?: string;
  thread?: boolean;
  mentions?: Mentions;
  unread?: boolean;
}

/** The sender chose all but `size`. */
export interface Attachment {
  id: string;
  name: string;
  type: string;
  size: number;
  width?: number;
  height?: number;
  thumbnail?: string;
}

/** What a client sent. Nothing verifies that `data` has the type `Data`. */
export interface Content<Data = Json> extends PublishOptions {
  id: string;
  /** Absent from binary, redacted and private messages. */
  data?: Data;
  data_b64?: string;
  files?: Attachment[];
  stream?: "open" | "part" | "end";
}

export interface Message<Data = Json> extends Content<Data> {
  offset: number;
  from: string;
  time: number;
  via?: string;
  redacted?: true;
  parts?: Json[];
}

/** An entry of a room's log. With a `kind`, such as `edit` or `grant`, it is no message. A `deletion` is the room's last item. */
export interface Item<Data = Json> extends Message<Data> {
  kind?: string;
  content?: Data;
  content_b64?: string;
  user?: string;
  actions?: Action[];
}

export interface RoomItems<Data = Json> {
  room: string;
  life: string;
  items: Item<Data>[];
  missed?: { first: number; last: number };
}

export interface Recipient {
  user: string;
  reason: "mention" | "reply" | "message";
  offset: number;
  unread: number;
  mentions?: number;
  /** The offset of a notification that was cleared while this message was unread. Replace that push, but send no second mail. */
  replaces?: number;
  /** The user's earlier sign-ins are revoked. Push only to devices that registered at or after this time. */
  valid_from?: number;
}

export interface RoomUnread<Data = Json> {
  room: string;
  life: string;
  tag: string;
  meta?: Meta;
  messages: Message<Data>[];
  users: Recipient[];
}

export interface RoomCleared {
  room: string;
  life: string;
  tag: string;
  users: { user: string; offset: number }[];
}

/** Later releases may add types. Skip those that you do not know. */
export type WebhookEvent<Data = Json> =
  | { type: "room.items"; timestamp: string; data: RoomItems<Data> }
  | { type: "room.unread"; timestamp: string; data: RoomUnread<Data> }
  | { type: "room.cleared"; timestamp: string; data: RoomCleared };

/** What to tell one user. */
export interface Notification<Data = Json> extends Recipient, Omit<RoomUnread, "messages" | "users"> {
  message: Message<Data>;
}

export interface CheckRequest {
  room: string;
  from: string;
  /** With `kind`, an entry is an edit of `ref`, and `data` is the new content. */
  messages: (Content & { kind?: "edit" })[];
}

export interface CheckReply {
  results: ({ ok: true } | { refuse: string })[];
}

/** A user's complaint about a message. */
export interface Report {
  reporter: string;
  room: string;
  /** As the cluster showed it to the reporter. Keep a copy, because its author can still edit or delete it. */
  message: Message;
  /** The reporter's own words, which may be empty. */
  reason: string;
}

/** What users may ask of `Backend.answer`. They may always leave, block and unblock. */
export interface Policy {
  /** Whether `user` may write to `other`, or add them to a group. `other` may be any text. By default, nobody may. */
  mayContact?: (user: string, other: string) => boolean | Promise<boolean>;
  /** Without it, reports are refused. */
  onReport?: (report: Report) => unknown;
  /** Goes before the names of new rooms. With `acme.`, they are `acme.dm:…` and `acme.group:…`. */
  prefix?: string;
}

/** Send it to the page as JSON, with the status 200. */
export interface Answer {
  room?: string;
  /** `user` is the person whom the request may not reach. */
  error?: { code: string; message: string; user?: string };
}
