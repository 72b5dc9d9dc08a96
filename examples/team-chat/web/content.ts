/** What the page shows of a message. The SDK has already applied edits, and attached reactions and the parts of answers. */

import type { CallResult } from "roomkeeper:app";
import { type Answer, answerOf, type Item, type ReactionTally, type Relations, tallyReactions } from "@roomkeeper/client";

import { BOT, type Entry } from "../app/model.ts";

export interface Content {
  kind: "text" | "notice" | "streaming" | "answer";
  from: string;
  /** Unknown for a message that cannot be read. */
  time: number | undefined;
  text: string;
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
  return toolCalls.map((tool) => `Called the tool ${tool.name} ${tool.arguments}`).join("\n") || undefined;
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
  if (data.type === "say") return { kind: "text", from, time, text: data.text };
  return { kind: "notice", from, time, text: data.type === "stop" ? "Stopped the bot's answer" : "This message cannot be shown" };
}

/** The page takes a reaction back by redacting it. Its earlier versions sent another with `isOn: false`, which rooms still contain. */
export function reactionsOf({ latestReactions }: Pick<Relations<Entry>, "latestReactions">): ReactionTally[] {
  const emojiOf = (data: Entry) => (data.type === "react" ? data.emoji : undefined);
  const standing = latestReactions.filter(
    (reaction, index) =>
      !latestReactions
        .slice(index)
        .some(({ from, data }) => from === reaction.from && data.type === "react" && !data.isOn && data.emoji === emojiOf(reaction.data)),
  );
  return tallyReactions({ latestReactions: standing }, emojiOf);
}
