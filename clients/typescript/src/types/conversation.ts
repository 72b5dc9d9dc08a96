/** The public interface of mentions, descriptions, notification settings and badges. */
import type { Action } from "./members.js";
import type { Json } from "./values.js";

/** The users whom a message addresses. */
export interface Mentions {
  /** At most 50. A user who cannot read the room is not notified. */
  readonly users?: readonly string[];
  /** Addresses everybody. In a room with more than 100 grants, this needs `manage`. */
  readonly all?: boolean;
}

/** A room's description: at most 4,096 bytes of JSON. By convention it has `title` and `picture`. */
export interface RoomMeta {
  readonly [key: string]: Json | undefined;
}

/** A description as the inbox has it. The server does not check these two types: any manager of the room can store other JSON. */
export interface ShownMeta extends RoomMeta {
  readonly title?: string;
  readonly picture?: string;
}

/** What `room.describe` replaces. A missing field stays as it is. */
export interface Description {
  /** `{}` removes the description. */
  readonly meta?: RoomMeta | undefined;
  /** Whether members see how far the others have read. Only in granted rooms. */
  readonly receipts?: boolean | undefined;
}

/** Settings of `client.createRoom`. */
export interface CreateOptions extends Description {
  /** Default: `granted` with `members`, and otherwise `token`. */
  readonly access?: "token" | "granted";
  /** At most 100 users who get a grant. With this option, a creator whose token has `manage` gets none unless it is listed. */
  readonly members?: readonly (string | { readonly user: string; readonly actions?: readonly Action[] })[];
  /** Leaves an existing room as it is, instead of rejecting with `already_exists`. */
  readonly ifMissing?: boolean;
  /** For a token with `manage`: the user who invites the `members`. The call is `forbidden` if one of those has blocked them. */
  readonly by?: string;
}

/** Which messages notify a user. `default` means `all` in rooms with up to 100 grants, and `mentions` in larger ones. */
export type NotifyLevel = "default" | "all" | "mentions" | "none";

/** A user's notification setting for one room. */
export interface NotifySetting {
  readonly level: NotifyLevel;
  /** Nothing notifies the user until then. Milliseconds since the Unix epoch. */
  readonly mutedUntil?: number;
}

/** The argument of `room.notify`. */
export interface NotifyOptions {
  /** Default: `default`. */
  readonly level?: NotifyLevel | undefined;
  /** Without it, a mute ends. */
  readonly mutedUntil?: number | undefined;
  /** Whose setting to replace, which needs `manage` in the token. Default: this client's user. */
  readonly user?: string | undefined;
}

/** A thread with unread replies that concern the user. `room.window({ ref: root })` shows and marks them. */
export interface UnreadThread {
  readonly root: string;
  readonly unread: number;
  readonly mentions: number;
  /** The offset of the newest unread reply. */
  readonly last: number;
}

/** What a line of the inbox has of its conversation. Each field is missing if it is empty. */
export interface ConversationInfo {
  /** Number of unread messages that mention the user or everybody, including replies that stay in their threads. */
  readonly mentions?: number;
  /** How many of `unread` reply to the user without a mention. */
  readonly replies?: number;
  /** Number of unread replies in threads that concern the user. `unread` lacks them, so show the sum of both. */
  readonly threadUnread?: number;
  /** The mentions among those. */
  readonly threadMentions?: number;
  /** The 20 threads with the newest of those replies, the newest first. */
  readonly threads?: readonly UnreadThread[];
  readonly meta?: ShownMeta;
  /** The first five users with a grant, by name. Only in rooms with `meta` or at most 100 grants. */
  readonly firstMembers?: readonly string[];
  /** Number of grants, in the same rooms. `members` counts who is present. */
  readonly memberCount?: number;
  /** Set if `room.seen` shows how far the members have read. */
  readonly receipts?: true;
  /** Set if the level `default` means `mentions`, because the room has more than 100 grants. */
  readonly defaultLevel?: "mentions";
  /** The user's own setting. `mutedUntil` disappears when that time has come. */
  readonly notify?: NotifySetting;
  /** The user cannot write or manage until then. It disappears when that time has come. */
  readonly restrictedUntil?: number;
}

/** What a user has not read, over the granted rooms that are not muted. At the level `mentions`, only mentions and replies to the user count. */
export interface Badge {
  readonly rooms: number;
  readonly messages: number;
  readonly mentions: number;
}

/** The result of `client.unread`. */
export interface Badges {
  readonly users: Readonly<Record<string, Badge>>;
  /** Set if some rooms could not be asked, so that the numbers may be too low. */
  readonly incomplete?: true;
}

/** Each member's read position: the offset of the last item that they have marked as read. */
export type Seen = Readonly<Record<string, number>>;
