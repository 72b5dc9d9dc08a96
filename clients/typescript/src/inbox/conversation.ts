/** What summaries tell the inbox about conversations, and the badge that follows from it. */
import { toSetting } from "../room/conversation.js";
import type { RoomCopy } from "../sync/copy.js";
import type { ThreadMark } from "../sync/threads.js";
import type { Badge, ConversationInfo } from "../types/conversation.js";
import type { RoomInfo } from "../types/inbox.js";
import type { Summary } from "../wire/protocol.js";

export function toConversation(summary: Summary): ConversationInfo {
  const { mentions, replies, thread_unread, thread_mentions, threads } = summary;
  const { meta, members, member_count, receipts, default_level, notify, restricted_until } = summary;
  return {
    ...(mentions && { mentions }),
    ...(replies && { replies }),
    ...(thread_unread && { threadUnread: thread_unread }),
    ...(thread_mentions && { threadMentions: thread_mentions }),
    ...(threads && { threads }),
    ...(meta && { meta }),
    ...(members && { firstMembers: members }),
    ...(member_count && { memberCount: member_count }),
    ...(receipts && { receipts }),
    ...(default_level && { defaultLevel: default_level }),
    ...(notify && { notify: toSetting(notify) }),
    ...(restricted_until && { restrictedUntil: restricted_until }),
  };
}

/** Gives a line the counts of its open room, which knows nothing of threads. */
export function withCounts(line: RoomInfo, room: Pick<RoomCopy<unknown>, "unread" | "mentions" | "replies">): RoomInfo {
  const { unread, mentions, replies = line.replies ?? 0 } = room;
  return withFields(
    { ...line, unread },
    { mentions: mentions + (line.threadMentions ?? 0), replies: Math.min(replies, unread - mentions) },
  );
}

/** Subtracts the threads that this client has marked, before the server reports that. */
export function withoutReadThreads(line: RoomInfo, marks: readonly ThreadMark[]): RoomInfo {
  const { threads = [], mentions = 0, threadUnread = 0, threadMentions = 0 } = line;
  const read = threads.filter(({ root, last }) => marks.some((mark) => mark.root === root && mark.offset >= last));
  if (read.length === 0) return line;
  const sum = (field: "unread" | "mentions"): number => read.reduce((total, thread) => total + thread[field], 0);
  return withFields(line, {
    mentions: mentions - sum("mentions"),
    threadUnread: threadUnread - sum("unread"),
    threadMentions: threadMentions - sum("mentions"),
    threads: threads.filter((thread) => !read.includes(thread)),
  });
}

type OptionalCounts = Pick<RoomInfo, "mentions" | "replies" | "threadUnread" | "threadMentions" | "threads">;

/** Leaves out those that are empty. Lines are compared as text, so the fields keep their order. */
function withFields(line: RoomInfo, fields: OptionalCounts): RoomInfo {
  const merged = { ...line, ...fields };
  for (const [name, value] of Object.entries(fields)) {
    if ((typeof value === "number" ? value : value.length) <= 0) delete merged[name as keyof OptionalCounts];
  }
  return merged;
}

/** When a line's mute or restriction ends. */
export function nextEnd({ notify, restrictedUntil }: RoomInfo): number {
  return Math.min(notify?.mutedUntil ?? Number.POSITIVE_INFINITY, restrictedUntil ?? Number.POSITIVE_INFINITY);
}

/** Removes a mute and a restriction that have ended. Returns any other line itself. */
export function withoutEnded(line: RoomInfo, now: number): RoomInfo {
  if (nextEnd(line) > now) return line;
  const { restrictedUntil = 0, notify, ...rest } = line;
  return {
    ...rest,
    ...(notify && { notify: (notify.mutedUntil ?? 0) > now ? notify : { level: notify.level } }),
    ...(restrictedUntil > now && { restrictedUntil }),
  };
}

/** Counts as the command `unread` does, so that the badge also follows marks and mutes offline. The lines must have no mutes that have ended. */
export function badgeOf(lines: readonly RoomInfo[]): Badge {
  const badge = { rooms: 0, messages: 0, mentions: 0 };
  for (const { unread, mentions = 0, replies = 0, threadUnread = 0, threadMentions = 0, defaultLevel = "all", notify, actions } of lines) {
    const level = notify && notify.level !== "default" ? notify.level : defaultLevel;
    if (level === "none" || notify?.mutedUntil !== undefined || !actions?.includes("subscribe")) continue;
    const messages = threadUnread + (level === "all" ? unread : mentions - threadMentions + replies);
    if (messages + mentions > 0) badge.rooms++;
    badge.messages += messages;
    badge.mentions += mentions;
  }
  return badge;
}
