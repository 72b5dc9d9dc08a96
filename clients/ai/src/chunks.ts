/** Turns a stored answer into the AI SDK's chunks. */
import { type AnswerResult, answerOf } from "@roomkeeper/client";
import type { FinishReason, UIMessageChunk } from "ai";
import { parseEvent } from "./json.js";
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
  #hasFinished = false;
  /** What has begun since the last `finish`, and has not ended. */
  readonly #open = new Set<string>();

  /** Returns the chunks since the last call. Do not call it again once the turn has stopped running. */
  read(turn: Turn): UIMessageChunk[] {
    const chunks: UIMessageChunk[] = [];
    for (const chunk of this.#chunks(turn)) {
      const reason = whyCut(chunk);
      // Unlike an error, a part is still there after a reload.
      if (reason !== undefined && !this.#isCut) chunks.push(incomplete(reason));
      this.#isCut ||= reason !== undefined;
      this.#track(chunk);
      // The room names the message.
      addChunk(chunks, chunk.type === "start" ? { type: "message-metadata", messageMetadata: chunk.messageMetadata } : chunk);
    }
    return chunks;
  }

  #track(chunk: UIMessageChunk): void {
    if (chunk.type === "finish") {
      this.#hasFinished = true;
      this.#open.clear();
    } else if (chunk.type === "start" || chunk.type === "start-step") {
      this.#open.add("message");
    } else {
      const [, kind, step] = /^(text|reasoning|tool-input)-(\w+)$/.exec(chunk.type) ?? [];
      const { id, toolCallId } = fieldsOf(chunk);
      const part = `${kind} ${id ?? toolCallId}`;
      if (step === "start" || step === "delta") this.#open.add(part);
      else this.#open.delete(part);
    }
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
      if (Array.isArray(events)) yield* events.map(parseEvent).filter(isChunk);
    }
    if (!isRunning(turn)) yield* this.#ending(turn);
  }

  *#ending({ answer, isStopped }: Turn): Generator<UIMessageChunk> {
    if (this.#hasText) yield { type: "text-end", id: TEXT_ID };
    if (answer?.progress !== "ended") {
      yield isStopped ? { type: "abort" } : failure(answer ? "abandoned" : "redacted");
      return;
    }
    const result = answerOf(answer)?.result;
    if (answer.via === "room") {
      if (!this.#hasText && result?.toolCalls) yield { type: "start-step" };
      yield* result ? resultChunks(result) : [failure("the app refused the result")];
    }
    // The node has judged a model's own format. A route that sends no `start` may end with `[DONE]` alone.
    const isWhole = (result && this.#hasText) || (this.#open.size === 0 && (this.#hasFinished || result?.done));
    if (!isWhole && !this.#isCut) yield incomplete("interrupted");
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

export function incomplete(reason: string) {
  return { type: "data-incomplete", data: { reason } } as const;
}

function isChunk(event: unknown): event is UIMessageChunk {
  return hasType(event);
}

function whyCut(chunk: UIMessageChunk): string | undefined {
  if (chunk.type === "abort") return "stopped";
  if (chunk.type === "error") return "error";
  if (chunk.type !== "finish") return undefined;
  const reason: string = chunk.finishReason ?? "stop";
  if (reason === "stop" || reason === "tool-calls") return undefined;
  // Providers report a stream that broke off as `interrupted`, `other` or `unknown`.
  return ["length", "content-filter", "error"].includes(reason) ? reason : "interrupted";
}

/** Appends a chunk, or joins its text to the last one. */
export function addChunk<Other>(chunks: (UIMessageChunk | Other)[], chunk: UIMessageChunk): void {
  const last = chunks.at(-1);
  const joined = isChunk(last) && join(last, chunk);
  if (joined) chunks[chunks.length - 1] = joined;
  // The AI SDK changes data parts in place, and snapshots are immutable.
  else chunks.push({ ...chunk });
}

function join(last: UIMessageChunk, chunk: UIMessageChunk): UIMessageChunk | undefined {
  if ((chunk.type === "text-delta" || chunk.type === "reasoning-delta") && last.type === chunk.type && last.id === chunk.id) {
    return { ...last, ...chunk, delta: last.delta + chunk.delta };
  }
  if (chunk.type === "tool-input-delta" && last.type === chunk.type && last.toolCallId === chunk.toolCallId) {
    return { ...chunk, inputTextDelta: last.inputTextDelta + chunk.inputTextDelta };
  }
  return undefined;
}
