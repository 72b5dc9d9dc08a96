/** What the page shows of a message. The SDK has already applied edits, and attached reactions and the parts of answers. */

import type { CallResult } from "roomkeeper:app";
import {
  type Answer,
  answerOf,
  type Item,
  type Mentions,
  type MessageFile,
  type ReactionTally,
  type Relations,
  type RoomkeeperError,
  tallyReactions,
  type WindowSnapshot,
} from "@roomkeeper/client";

import { BOT, type Entry, EVERYBODY, mentions } from "../app/model.ts";
import { describeSize } from "./files.ts";
import { proseOf } from "./markdown.ts";
import { exactly } from "./time.ts";

export interface Content {
  kind: "text" | "notice" | "streaming" | "answer";
  from: string;
  /** Unknown for a message that cannot be read. */
  time: number | undefined;
  text: string;
  files?: readonly MessageFile[] | undefined;
  /** Which tool the bot called, or why its answer is incomplete. */
  note?: string | undefined;
  /** The id of the call that writes an answer. */
  call?: string;
}

const INTERRUPTED = "The answer was interrupted. Ask again.";

function noteOf({ error, status, finishReason, toolCalls = [] }: CallResult): string | undefined {
  if (error === "cancelled") return "The answer was stopped.";
  if (error && finishReason) return `The model did not finish its answer (${finishReason}).`;
  if (error === "interrupted") return INTERRUPTED;
  if (error) return `The bot failed (${error === "status" ? `HTTP ${status}` : error}).`;
  return toolCalls.map((tool) => `Used the tool “${tool.name.replaceAll("_", " ")}”`).join("\n") || undefined;
}

function describeAnswer(answer: Answer, progress: Relations["progress"]): Omit<Content, "from" | "time"> {
  const { call, text } = answer;
  const result = answer.result as CallResult | undefined;
  // A server that does not stream sends its whole answer as the body.
  if (result) return { kind: "answer", text: text || String(result.body?.choices?.[0]?.message?.content ?? ""), note: noteOf(result) };
  if (progress === "streaming") return { kind: "streaming", text, call };
  return { kind: "answer", text, note: progress === "abandoned" ? INTERRUPTED : undefined };
}

export function contentOf(item: Item<unknown> & Partial<Pick<Relations, "parts" | "progress">>): Content {
  if (item.kind === "gap") {
    if (!item.redacted) return { kind: "notice", from: "", time: undefined, text: "This message cannot be shown" };
    const { from, time } = item.redacted;
    // Answers come from a room or from the cluster, whose names have a colon.
    return { kind: "notice", from: from.includes(":") ? BOT : from, time, text: "This message was deleted" };
  }
  const { from, time } = item;
  const answer = answerOf(item);
  if (answer) return { from: BOT, time, ...describeAnswer(answer, item.progress) };
  const data = item.data as Entry;
  if (data.type === "say") return { kind: "text", from, time, text: data.text, files: item.files };
  return { kind: "notice", from, time, text: data.type === "stop" ? "Stopped the bot's answer" : "This message cannot be shown" };
}

/** The page takes a reaction back by redacting it. Its earlier versions sent another with `isOn: false`, which rooms still contain. */
export function reactionsOf({
  latestReactions,
  reactionTotals,
}: Pick<Relations<Entry>, "latestReactions" | "reactionTotals">): ReactionTally[] {
  const emojiOf = (data: Entry) => (data.type === "react" ? data.emoji : undefined);
  const standing = latestReactions.filter(
    (reaction, index) =>
      !latestReactions
        .slice(index)
        .some(({ from, data }) => from === reaction.from && data.type === "react" && !data.isOn && data.emoji === emojiOf(reaction.data)),
  );
  // The server's totals would count those that were taken back in the earlier way.
  return tallyReactions({ latestReactions: standing, ...(standing.length === latestReactions.length && { reactionTotals }) }, emojiOf);
}

/** Whom a text addresses outside code. The server does not read a message's data, so the sender names them. */
export function mentionsIn(text: string, users: string[]): Mentions | undefined {
  const prose = proseOf(text);
  const named = users.filter((user) => mentions(prose, user));
  const all = mentions(prose, EVERYBODY);
  return all || named.length > 0 ? { users: named, all } : undefined;
}

export function isMentioned(user: string, item: Item<unknown>): boolean {
  return item.kind === "message" && !item.own && Boolean(item.mentions?.all || item.mentions?.users?.includes(user));
}

/** Whether the notification of the message `id` should go, by a window around that message: it was read or deleted. */
export function isOutdated(id: string, view: Pick<WindowSnapshot<unknown>, "status" | "error" | "messages" | "root" | "read">): boolean {
  if (view.status !== "live") return view.error?.code === "not_found";
  const message = view.messages.find((item) => item.kind === "message" && item.id === id);
  if (message?.kind !== "message") return true;
  // The room's read position passes replies that stay in their thread.
  return message.thread ? view.root?.unreadReplies === 0 : (message.offset ?? Infinity) <= view.read;
}

export const describeMute = (until: number): string => `A manager has muted you here until ${exactly(until)}.`;

/** Why a message was refused: in the words of the app or of a check, if one of them did it. */
export function reasonOf({ code, reason, message }: RoomkeeperError, files: readonly { name: string }[] = []): string {
  const [, index, limit] = /^files\[(\d+)\] .* at most (\d+)$/.exec(message) ?? [];
  const large = code === "too_large" && files[Number(index)];
  if (large) return `${large.name} is larger than ${describeSize(Number(limit))}.`;
  if (code === "client_storage_full") return "This device has no space for more unsent files. Wait for the uploads, or cancel some.";
  const until = /^restricted until (\d+)/.exec(message)?.[1];
  return reason ?? (until ? describeMute(Number(until)) : message);
}
