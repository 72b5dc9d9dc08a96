/** Functions over snapshots that most chats need. */
import { isCounted } from "./roles.js";
import type { Json, Message, RoomInfo } from "./types.js";
import type { Relations } from "./window/types.js";

/** Equal reactions to one message. */
export interface ReactionTally {
  readonly key: string;
  /** Each user once, in the order of their reactions. */
  readonly users: readonly string[];
  /** The ids of this user's reactions. Redact them to take the reaction back. */
  readonly own: readonly string[];
}

/**
 * Groups a message's `latestReactions`, in the order of their first use.
 * @param keyOf returns the emoji of a reaction, or `undefined` to skip it
 */
export function tallyReactions<T>(message: Pick<Relations<T>, "latestReactions">, keyOf: (data: T) => string | undefined): ReactionTally[] {
  const tallies = new Map<string, { key: string; users: string[]; own: string[] }>();
  for (const { data, from, own, id } of message.latestReactions) {
    const key = keyOf(data);
    if (key === undefined) continue;
    const tally = tallies.get(key) ?? { key, users: [], own: [] };
    tallies.set(key, tally);
    if (!tally.users.includes(from)) tally.users.push(from);
    if (own) tally.own.push(id);
  }
  return [...tallies.values()];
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
