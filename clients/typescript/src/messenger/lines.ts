/** Where a conversation stands in the inbox, and what its line shows. */
import type { RoomInfo } from "../types/inbox.js";
import type { UnsentMessage } from "../types/messages.js";
import type { Json } from "../types/values.js";
import type { Activity } from "./activity.js";
import { hiddenIn, isDirect, isFrom } from "./hidden.js";

/** A conversation of the user. `last` is missing if its sender is hidden, and `unread` and `mentions` leave such senders out. */
export interface Line extends RoomInfo {
  /** `none`: the other user has opened this direct conversation, and not written yet. It still opens by link. */
  readonly folder: "inbox" | "archive" | "none";
  readonly isPinned: boolean;
  /** Unlike `notify`, it includes a change that waits for a connection. */
  readonly isMuted: boolean;
  /** The time of the newest message that is not hidden, unsent message or invitation. */
  readonly time: number | undefined;
  /** The newest message that needs the user's decision, or else the newest one that waits. */
  readonly unsent: UnsentMessage | undefined;
  /** The other member of a direct conversation. */
  readonly partner: string | undefined;
  /** Why the user should not write, although the server may allow it: they have blocked the partner, or the partner is erased. */
  readonly closed: "blocked" | "erased" | undefined;
}

export type Setting = "pin" | "archive" | "mute";

export interface LineContext {
  readonly user: string | undefined;
  readonly blocked: ReadonlySet<string>;
  /** While the blocks are loading, any preview might be a blocked user's. */
  readonly hasBlocks: boolean;
  readonly unsent: ReadonlyMap<string, UnsentMessage>;
  readonly setting: (setting: Setting, room: string) => Json | undefined;
}

/** How far a conversation had come. Offsets begin again in a restored or recreated room, and the device stores none, so it has a time too. */
type Progress = { readonly offset: number; readonly time: number };

export function progressOf(room: RoomInfo, { message, reply }: Activity): Progress {
  const { grantedAt = 0 } = room;
  const offset = message.offset > 0 ? Math.max(message.offset, reply) : 0;
  // A block changes a grant too, which is no invitation.
  return { offset, time: isDirect(room) && message.time ? message.time : Math.max(message.time, grantedAt) };
}

/** The progress that an archive mark holds. */
export const markedIn = (mark: Json | undefined): Partial<Progress> => Object(mark);

function isStillArchived({ offset }: Progress, { message, isReinvited }: Activity, mark: Json | undefined): boolean {
  const { offset: markedOffset, time: markedTime } = markedIn(mark);
  if (markedOffset === undefined || markedTime === undefined || isReinvited) return false;
  return message.time <= markedTime && (markedOffset === 0 || offset <= markedOffset);
}

export const isSilenced = ({ notify }: RoomInfo): boolean => notify?.level === "none" || notify?.mutedUntil !== undefined;

const needsDecision = ({ state }: UnsentMessage): boolean => state === "refused" || state === "uncertain";

/** The message that each room's line shows. Edits and reactions appear only if they have failed. */
export function unsentByRoom(messages: readonly UnsentMessage[]): Map<string, UnsentMessage> {
  const waiting = messages.filter((message) => !needsDecision(message) && !message.action && message.unread !== false);
  return new Map([...waiting, ...messages.filter(needsDecision)].map((message) => [message.room, message]));
}

export function toLine(room: RoomInfo, activity: Activity, { user, blocked, hasBlocks, setting, ...context }: LineContext): Line {
  const { name, meta, last, ...rest } = room;
  const unsent = context.unsent.get(name);
  const isPinned = setting("pin", name) === true;
  const mute = setting("mute", name);
  const partner = isDirect(room) && room.memberCount === 2 ? room.firstMembers?.find((member) => member !== user) : undefined;
  // An erasure may have emptied the conversation.
  const isUnused = isDirect(room) && room.lastTime === undefined && !activity.isPartnerErased;
  const isUnannounced = isUnused && (meta?.["opener"] ?? user) !== user && !unsent && !isPinned;
  const progress = progressOf(room, activity);
  const isArchived = isStillArchived(progress, activity, setting("archive", name)) && (!unsent || needsDecision(unsent));
  const isBlocked = partner !== undefined && blocked.has(partner);
  const showsLast = last !== undefined && (hasBlocks || isDirect(room)) && !isFrom(last, hiddenIn(room, blocked));
  return {
    ...rest,
    ...(meta && { meta }),
    ...(showsLast && { last }),
    name,
    folder: isUnannounced ? "none" : isArchived ? "archive" : "inbox",
    isPinned,
    isMuted: typeof mute === "boolean" ? mute : isSilenced(room),
    time: Math.max(progress.time, unsent?.time ?? 0) || undefined,
    unsent,
    partner,
    closed: activity.isPartnerErased ? "erased" : isBlocked ? "blocked" : undefined,
  };
}

type Ranked = { readonly line: Line; readonly activity: Activity };

/** Pinned lines first, then the newest. A line has no time for the replies in its threads, so those with unread ones come in between. */
export function byInboxOrder(one: Ranked, other: Ranked): number {
  const rankOf = ({ line, activity }: Ranked) => (line.isPinned ? 0 : activity.reply > 0 && !line.isMuted ? 1 : 2);
  return rankOf(one) - rankOf(other) || (other.line.time ?? 0) - (one.line.time ?? 0);
}
