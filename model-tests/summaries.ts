/** What a user's summary and badge must say. docs/reading.md and docs/conversations.md have the rules. */
import type { Badge } from "@roomkeeper/client";
import type { Item, Summary } from "../clients/typescript/src/wire.js";
import type { Entry, Model, User } from "./model.js";
import { textsIn } from "./text.js";

/** The end of every mute and restriction, in the year 2100. So no step depends on time. */
export const FAR_FUTURE = 4_102_444_800_000;

export type Counted = Pick<Item, "offset" | "from"> & Partial<Pick<Entry, "text" | "mentions" | "isInThread">>;

export interface Counts {
  unread: number;
  mentions: number;
}

const DESCRIPTION = ["meta", "members", "member_count", "receipts", "notify", "restricted_until"] as const;
export type Description = { [Field in (typeof DESCRIPTION)[number]]?: Summary[Field] | undefined };

/** The messages of a log. The model knows no offsets and not the app's own events, so the log supplies both. */
export function messagesIn(log: Item[], messages: Entry[]): Counted[] {
  return log.flatMap((item) => {
    const [text] = textsIn(item);
    const entry = messages.find((message) => message.text === text);
    const isEvent = !text && item.data && item.via !== "timer" && item.unread !== false;
    return entry || isEvent ? { ...entry, offset: item.offset, from: item.from } : [];
  });
}

export function countsAfter(messages: Counted[], user: User, cursor: number): Counts {
  const others = messages.filter(({ offset, from }) => offset > cursor && from !== user);
  return {
    unread: others.filter(({ isInThread }) => !isInThread).length,
    mentions: others.filter(({ mentions }) => mentions === user || mentions === "all").length,
  };
}

export function badgeOf({ room }: Model, user: User, { unread, mentions }: Counts): Badge {
  const { level, isMuted } = room?.settings.get(user) ?? {};
  if (!room?.grants.has(user) || isMuted || level === "none") return { rooms: 0, messages: 0, mentions: 0 };
  const messages = level === "mentions" ? mentions : unread;
  return { rooms: messages + mentions > 0 ? 1 : 0, messages, mentions };
}

export function descriptionOf(model: Model, user: User): Description {
  const { title, hasReceipts, settings, restrictions } = model.room!;
  const members = title ? model.members() : [];
  const setting = settings.get(user);
  return {
    ...(title && { meta: { title } }),
    ...(members.length > 0 && { members, member_count: members.length }),
    ...(hasReceipts && { receipts: true }),
    ...(setting && { notify: { level: setting.level, ...(setting.isMuted && { muted_until: FAR_FUTURE }) } }),
    ...(restrictions.has(user) && { restricted_until: FAR_FUTURE }),
  };
}

/** Leaves out the other fields, and the empty ones. */
export function descriptionIn(summary: Description): Description {
  return Object.fromEntries(DESCRIPTION.flatMap((field) => (summary[field] === undefined ? [] : [[field, summary[field]]])));
}
