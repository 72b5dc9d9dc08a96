/** What is new for a user. docs/unread.md has the rule, and every count and notification of the model comes from `newsOf`. */
import type { Badge } from "@roomkeeper/client";
import type { Model } from "../model.js";
import type { Entry, Place, User } from "../state.js";
import type { Text } from "../text.js";
import { unblockedMessages } from "./people.js";

/** If several apply, the first wins. */
export const REASONS = ["mention", "reply", "message"] as const;
export type Reason = (typeof REASONS)[number];

/** A message that took longer from its writer to the room marks nothing. */
const DIRECT_MS_MAX = 2_000;
const THREADS_MAX = 20;

/** An unread message that concerns the user. */
export interface News {
  message: Entry;
  reason: Reason;
}

export interface Counts {
  unread: number;
  mentions: number;
  replies: number;
  thread_unread: number;
  thread_mentions: number;
  threads: { root: Text; unread: number; mentions: number; last: number }[];
}

export function placeOf({ ref, isInThread }: Entry): Place {
  return isInThread ? ref! : "room";
}

function ownMessages(model: Model, user: User): Entry[] {
  return model.log.filter(({ kind, author, isTrimmed }) => kind === "message" && author === user && !isTrimmed);
}

function isDirectAnswer(answer: Entry, message: Entry): boolean {
  if (answer.time < message.time || !answer.stamp || !message.stamp) return false;
  const { storedMs, writtenMs } = answer.stamp;
  return writtenMs === undefined || (Math.abs(storedMs - writtenMs) <= DIRECT_MS_MAX && message.stamp.storedMs <= writtenMs);
}

export function hasRead(model: Model, user: User, message: Entry, place = placeOf(message)): boolean {
  if (message.stamp && message.stamp.offset <= model.cursor(user, place)) return true;
  if (message.time < (model.room!.marks.get(user)?.start ?? 0)) return true;
  return ownMessages(model, user).some((own) => (placeOf(own) === place || own.ref === place) && isDirectAnswer(own, message));
}

export function isMention({ mentions }: Entry, user: User): boolean {
  return mentions === user || mentions === "all";
}

function reasonOf(model: Model, user: User, message: Entry): Reason | undefined {
  if (isMention(message, user)) return "mention";
  const own = ownMessages(model, user);
  if (own.some(({ text }) => text === message.ref)) return "reply";
  if (!message.isInThread) return "message";
  return own.some(({ ref, time, isRemoved }) => ref === message.ref && time < message.time && !isRemoved) ? "reply" : undefined;
}

/** Oldest first. */
export function newsOf(model: Model, user: User, isExempt?: boolean): News[] {
  return unblockedMessages(model, user, isExempt).flatMap((message) => {
    const reason = reasonOf(model, user, message);
    return reason && message.author !== user && !hasRead(model, user, message) ? { message, reason } : [];
  });
}

/** The news that notifies, and counts in the badge. A room without grants notifies only the users who have chosen a level. */
export function audible({ room }: Model, user: User, news: News[]): News[] {
  const { level = "default", mutedUntil } = room?.settings.get(user) ?? {};
  if (mutedUntil || level === "none" || (level === "default" && room?.access === "token")) return [];
  return news.filter(({ reason }) => level !== "mentions" || reason !== "message");
}

function count(news: News[], wanted: Reason): number {
  return news.filter(({ reason }) => reason === wanted).length;
}

/** What the places with one number report. */
export function totalOf(news: News[]): { unread: number; mentions: number } {
  return { unread: news.length, mentions: count(news, "mention") };
}

export function countsOf(news: News[]): Counts {
  const inRoom = news.filter(({ message }) => !message.isInThread);
  const inThreads = news.filter(({ message }) => message.isInThread).reverse();
  const roots = [...new Set(inThreads.map(({ message }) => message.ref!))];
  return {
    unread: inRoom.length,
    mentions: count(news, "mention"),
    replies: count(inRoom, "reply"),
    thread_unread: inThreads.length,
    thread_mentions: count(inThreads, "mention"),
    threads: roots.slice(0, THREADS_MAX).map((root) => {
      const replies = inThreads.filter(({ message }) => message.ref === root);
      return { root, ...totalOf(replies), last: replies[0]!.message.stamp!.offset };
    }),
  };
}

export function badgeOf(model: Model, user: User, news: News[]): Badge {
  const { unread, mentions } = totalOf(model.room?.grants.has(user) ? audible(model, user, news) : []);
  return { rooms: Math.min(unread, 1), messages: unread, mentions };
}

/** A page also counts the replies that do not concern the user, or stand in the room. */
export function unreadReplies(model: Model, user: User, root: Text): number {
  return unblockedMessages(model, user).filter((reply) => reply.ref === root && reply.author !== user && !hasRead(model, user, reply, root))
    .length;
}
