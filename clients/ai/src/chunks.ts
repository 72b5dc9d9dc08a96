/** Turns a stored answer into the AI SDK's chunks. */
import { type AnswerResult, answerOf } from "@roomkeeper/client";
import type { FinishReason, UIMessageChunk } from "ai";
import { fieldsOf, hasType, isRunning, type Turn } from "./turns.js";

const FINISH_REASONS = new Map<string | undefined, FinishReason>([
  ["stop", "stop"],
  ["tool_calls", "tool-calls"],
  ["length", "length"],
  ["content_filter", "content-filter"],
  ["refusal", "content-filter"],
]);
const TEXT_ID = "text";

/** Reads one answer as it grows. */
export class ChunkReader {
  #parts = 0;
  #hasText = false;
  #isCut = false;

  /** Returns the chunks since the last call. Do not call it again once the turn has stopped running. */
  read(turn: Turn): UIMessageChunk[] {
    const chunks: UIMessageChunk[] = [];
    for (const chunk of this.#chunks(turn)) {
      const reason = whyCut(chunk);
      // Unlike an error, a part is still there after a reload.
      if (reason !== undefined && !this.#isCut) chunks.push({ type: "data-incomplete", data: { reason } });
      this.#isCut ||= reason !== undefined;
      // The room names the message.
      addChunk(chunks, chunk.type === "start" ? { type: "message-metadata", messageMetadata: chunk.messageMetadata } : chunk);
    }
    return chunks;
  }

  *#chunks(turn: Turn): Generator<UIMessageChunk> {
    for (const part of turn.answer?.parts.slice(this.#parts) ?? []) {
      const { type, text, events, index = this.#parts } = fieldsOf(part);
      if (index !== this.#parts++) yield failure("a part is missing");
      if (type !== "delta") continue;
      if (typeof text === "string" && text !== "") {
        if (!this.#hasText) yield* [{ type: "start-step" }, { type: "text-start", id: TEXT_ID }] as const;
        this.#hasText = true;
        yield { type: "text-delta", id: TEXT_ID, delta: text };
      }
      if (Array.isArray(events)) yield* events.filter(hasType);
    }
    if (!isRunning(turn)) yield* this.#ending(turn);
  }

  *#ending({ answer, isStopped }: Turn): Generator<UIMessageChunk> {
    if (this.#hasText) yield { type: "text-end", id: TEXT_ID };
    if (answer?.progress !== "ended") {
      yield isStopped ? { type: "abort" } : failure(answer ? "abandoned" : "redacted");
    } else if (answer.via === "room") {
      const result = answerOf(answer)?.result;
      if (!this.#hasText && result?.toolCalls) yield { type: "start-step" };
      yield* result ? resultChunks(result) : [failure("the app refused the result")];
    }
  }
}

function* resultChunks(result: AnswerResult): Generator<UIMessageChunk> {
  for (const { id: toolCallId, name: toolName, arguments: input } of result.toolCalls ?? []) {
    try {
      yield { type: "tool-input-available", toolCallId, toolName, input: JSON.parse(input) };
    } catch (error) {
      yield { type: "tool-input-error", toolCallId, toolName, input, errorText: String(error) };
    }
  }
  const finishReason = FINISH_REASONS.get(result.finishReason);
  const finish = finishReason && ({ type: "finish", finishReason } as const);
  if (result.error === "cancelled") yield { type: "abort" };
  else if (finish && (result.ok || whyCut(finish))) yield finish;
  else if (!result.ok) yield failure(String(result.error));
  else if ("body" in result) yield failure("the service sent no stream");
}

export function failure(why: string): UIMessageChunk {
  return { type: "error", errorText: `the answer failed: ${why}` };
}

function whyCut(chunk: UIMessageChunk): string | undefined {
  if (chunk.type === "abort") return "stopped";
  if (chunk.type === "error") return "error";
  if (chunk.type !== "finish") return undefined;
  return ["length", "content-filter", "error"].find((reason) => reason === chunk.finishReason);
}

/** Appends a chunk, or joins its text to the last one. */
export function addChunk(chunks: UIMessageChunk[], chunk: UIMessageChunk): void {
  const last = chunks.at(-1);
  if ((chunk.type === "text-delta" || chunk.type === "reasoning-delta") && last?.type === chunk.type && last.id === chunk.id) {
    chunks[chunks.length - 1] = { ...last, ...chunk, delta: last.delta + chunk.delta };
  } else {
    // The AI SDK changes data parts in place, and snapshots are immutable.
    chunks.push({ ...chunk });
  }
}
