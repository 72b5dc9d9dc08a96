/** Functions over snapshots that most chats need. */

import type { RoomInfo } from "../types/inbox.js";
import type { Message } from "../types/messages.js";
import type { Json } from "../types/values.js";
import type { Relations } from "../types/window.js";
import { isCounted } from "../wire/roles.js";

/** Equal reactions to one message. */
export interface ReactionTally {
  readonly key: string;
  /** The number of users. If `keyOf` gives different data one key, a user with both may count twice beyond the newest 100 reactions. */
  readonly count: number;
  /** The users among the newest 100 reactions: each once, in the order of their reactions. */
  readonly users: readonly string[];
  /** The ids of this user's reactions. Redact them to take the reaction back. */
  readonly own: readonly string[];
}

/**
 * Groups a message's reactions, in the order of their first use. Those that `latestReactions` no longer has come first.
 * @param keyOf returns the emoji of a reaction, or `undefined` to skip it
 */
export function tallyReactions<T>(
  message: Pick<Relations<T>, "latestReactions"> & Partial<Pick<Relations<T>, "reactionTotals">>,
  keyOf: (data: T) => string | undefined,
): ReactionTally[] {
  const { latestReactions, reactionTotals = [] } = message;
  const keys = (all: readonly { readonly data: T }[]) => all.map(({ data }) => keyOf(data));
  const listedKeys = keys(latestReactions);
  const totalKeys = keys(reactionTotals);
  return [...new Set([...totalKeys.filter((key) => !listedKeys.includes(key)), ...listedKeys])].flatMap((key) => {
    if (key === undefined) return [];
    const listed = latestReactions.filter((_, at) => listedKeys[at] === key);
    const totals = reactionTotals.filter((_, at) => totalKeys[at] === key);
    const users = [...new Set(listed.map(({ from }) => from))];
    // Totals of different data may have the same listed user.
    const repeats = totals.length > 1 ? new Set(listed.map(({ from, data }) => JSON.stringify([from, data]))).size - users.length : 0;
    const count = Math.max(users.length, totals.reduce((sum, total) => sum + total.users, 0) - repeats);
    const own = [...new Set([...totals.flatMap((total) => total.own), ...listed.filter((one) => one.own).map(({ id }) => id)])];
    return { key, count, users, own };
  });
}

/** The first unread message after the offset `read`. For a "new messages" line that stays in place, keep the `read` of the first snapshot. */
export function firstUnread<M extends Message<unknown>>(messages: readonly M[], read: number): M | undefined {
  const start = messages.findLastIndex(({ offset }) => offset !== undefined && offset <= read) + 1;
  return messages.slice(start).find((message) => !message.own && isCounted({ ...message, kind: undefined }));
}

/** Returns the rooms sorted by their last message, newest first. Rooms without one keep their order, at the end. */
export function byRecency<R extends Pick<RoomInfo, "lastTime">>(rooms: readonly R[]): R[] {
  return [...rooms].sort((a, b) => (b.lastTime ?? 0) - (a.lastTime ?? 0));
}

/** How an app's call has ended. */
export interface AnswerResult {
  /** The name that the app chose for the result. */
  readonly type: string;
  readonly ok: boolean;
  readonly text?: string;
  readonly error?: string;
  readonly finishReason?: string;
  /** Set if raw events of a format that nodes do not know ended with `[DONE]`. */
  readonly done?: true;
  /** `arguments` is JSON text. */
  readonly toolCalls?: readonly { readonly id: string; readonly name: string; readonly arguments: string }[];
  readonly usage?: { readonly inputTokens?: number; readonly outputTokens?: number };
}

/** The streamed answer of an app's call. */
export interface Answer {
  /** The call's id. */
  readonly call: string;
  /** The text so far. */
  readonly text: string;
  /** Set once the call has ended. */
  readonly result?: AnswerResult;
}

/** Reads a window's message or a room's `last` as the answer of an app's call. Returns `undefined` for any other message. */
export function answerOf(message: Pick<Message<unknown>, "data" | "via"> & { readonly parts?: readonly Json[] }): Answer | undefined {
  // Users can publish the same data, but cannot set `via`.
  if (message.via !== "room") return undefined;
  const events = [message.data, ...(message.parts ?? [])] as readonly (Partial<AnswerResult & Answer> | null)[];
  const call = events[0]?.call;
  const result = events.findLast((event) => typeof event?.ok === "boolean") as AnswerResult | undefined;
  if (typeof call !== "string" || (events[0]?.type !== "delta" && typeof result?.text !== "string")) return undefined;
  const text = result?.text || events.map((event) => (event?.type === "delta" ? event.text : "")).join("");
  return { call, text, ...(result && { result }) };
}
