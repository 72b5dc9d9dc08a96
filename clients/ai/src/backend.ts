/** The backend's side: reads a request, and answers it. */
import {
  type Json,
  type Message,
  type Room,
  RoomkeeperError,
  type RoomWindow,
  type StreamWriter,
  type WindowSnapshot,
} from "@roomkeeper/client";
import { isToolUIPart, type UIMessage, type UIMessageChunk } from "ai";
import { failure } from "./chunks.js";
import { contentOf, DEFAULT_LIMIT, loadHistory, messagesOf } from "./history.js";
import { idAfter, newAttempt } from "./ids.js";
import { deleteAnswers } from "./removal.js";
import { isDeletion, isRunning, type Turn, turnsOf } from "./turns.js";
import { until, untilAtEnd, whileOpen } from "./watch.js";
import { ChunkWriter } from "./writer.js";

/** What `useChat` would have posted. */
export interface ChatRequest<M extends UIMessage = UIMessage> {
  /** The chat up to the request, without the steps in which the model has said nothing. */
  readonly messages: M[];
  /** The user who asked. */
  readonly from: string;
  /** The `body` option of `sendMessage`. */
  readonly body: Json | undefined;
}

export interface RequestOptions {
  /** About how many of the newest messages to load. Default: 100. */
  readonly limit?: number;
}

/** Makes an answer, usually with `streamText(…).toUIMessageStream()`. */
export type Generate<M extends UIMessage = UIMessage> = (
  request: ChatRequest<M> & { readonly abortSignal: AbortSignal },
) => ReadableStream<UIMessageChunk> | Promise<ReadableStream<UIMessageChunk>>;

/** Reads the request with this message id. Rejects if the room has none, or if it continues an answer that was stopped meanwhile. */
export function loadRequest<M extends UIMessage = UIMessage>(room: Room, id: string, options?: RequestOptions): Promise<ChatRequest<M>> {
  return around(room, id, async (window) => {
    const request = await readRequest<M>(window, id, options);
    if (turnOf(window.getSnapshot(), id)?.followsStop) throw new Error(`the request ${id} continues an answer that was stopped`);
    return request;
  });
}

/**
 * Answers the request with this message id, unless it is no request, was stopped or has an answer. Of all workers that try at once, one
 * runs `generate`. It also deletes the answer that such a message asks it to.
 *
 * Resolves when the room has the whole answer, or while offline the outbox. If `generate` fails or the room refuses a part, it ends the
 * answer with an error that has no details, and rejects.
 */
export function respond<M extends UIMessage = UIMessage>(
  room: Room,
  id: string,
  generate: Generate<M>,
  options?: RequestOptions,
): Promise<void> {
  return around(room, id, async (window) => {
    const snapshot = await untilAtEnd(window);
    const message = snapshot.messages.find((message) => message.id === id);
    if (message && isDeletion(message.data)) return deleteAnswers(room, message.data, message.from);
    const turn = turnOf(snapshot, id);
    if (!turn || turn.answer || !isRunning(turn)) return;
    const request = await readRequest<M>(window, id, options);

    const opening = { type: "answer", attempt: newAttempt() };
    const stream = await room.claimStream(idAfter(id, "answer"), opening, { ref: id, allowGaps: true });
    if (!stream) return;
    await write(window, id, stream, (abortSignal) => generate({ ...request, abortSignal })).catch((error) => {
      if (!isRedaction(error)) throw error;
    });

    const unsent = () => room.getSnapshot().messages.filter(({ ref, state }) => ref === stream.id && state !== "stored");
    const isPending = ({ state }: Message) => state === "queued" || state === "sending";
    if (isLive(window.getSnapshot())) await until(window, (snapshot) => !isLive(snapshot) || !unsent().some(isPending));
    const refused = unsent().find((part) => !isPending(part) && !isRedaction(part.error));
    if (refused && isLive(window.getSnapshot())) throw refused.error;
  });
}

/** Writes the answer to the request `id` into a stream that the room has opened, and ends the stream. */
async function write(
  window: RoomWindow,
  id: string,
  stream: StreamWriter,
  generate: (signal: AbortSignal) => ReturnType<Generate>,
): Promise<void> {
  const unwanted = new AbortController();
  const failed = new AbortController();
  const signal = AbortSignal.any([unwanted.signal, failed.signal]);
  const writer = new ChunkWriter(stream, (error) => failed.abort(error));
  const stop = () => unwanted.abort();
  const isUnwanted = (snapshot: WindowSnapshot) => {
    const turn = turnOf(snapshot, id);
    return isLive(snapshot) && (!turn || !isRunning(turn));
  };
  let last: UIMessageChunk | undefined;
  try {
    until(window, isUnwanted, signal).then(stop, stop);
    // The window then has every stop that precedes the stream.
    const opened = await untilAtEnd(window, (snapshot) => isUnwanted(snapshot) || snapshot.items.some((item) => item.id === stream.id));
    if (isUnwanted(opened)) stop();
    signal.throwIfAborted();
    const chunks = await generate(signal);
    await chunks.pipeTo(new WritableStream({ write: (chunk) => writer.add(chunk) }), { signal });
  } catch (error) {
    const isStopped = unwanted.signal.aborted && !failed.signal.aborted;
    last = isStopped ? { type: "abort" } : failure("the worker failed");
    if (!isStopped) throw error;
  } finally {
    stop();
    const { status, items } = window.getSnapshot();
    if (status === "deleted" || items.some((item) => item.id === stream.id && item.kind === "gap" && item.redacted)) writer.cancel();
    else writer.end(last);
  }
}

function isRedaction(error: unknown): boolean {
  return error instanceof RoomkeeperError && error.code === "gone";
}

function isLive({ status }: WindowSnapshot): boolean {
  return status === "live";
}

/** Keeps a window around the message `id` open during `work`. A client that knew a deleted chat moves on to the room that has its name now. */
function around<T>(room: Room, id: string, work: (window: RoomWindow) => Promise<T>): Promise<T> {
  return whileOpen(room.window({ around: id }), async (window) => {
    await until(window, isLive).catch((error) => {
      if (window.getSnapshot().status !== "deleted") throw error;
      room.rejoin();
    });
    return work(window);
  });
}

function turnOf(snapshot: WindowSnapshot, id: string): Turn | undefined {
  return turnsUpTo(snapshot, id).at(-1);
}

/** Empty if there is no such request. */
function turnsUpTo({ items }: WindowSnapshot, id: string): Turn[] {
  const turns = turnsOf(items, ({ own, via }) => own || via === "room");
  return turns.slice(0, turns.findLastIndex(({ request }) => request.id === id) + 1);
}

async function readRequest<M extends UIMessage>(
  window: RoomWindow,
  id: string,
  { limit = DEFAULT_LIMIT }: RequestOptions = {},
): Promise<ChatRequest<M>> {
  const history = await loadHistory(window, (snapshot) => turnsUpTo(snapshot, id), limit);
  const turn = history.turns.at(-1);
  if (!turn) throw new Error(`the message ${id} is not a request of roomTransport`);
  delete turn.answer;
  const messages = (await messagesOf(history)).flatMap(withoutEmptySteps);
  return { messages: messages as M[], from: turn.request.from, body: turn.ask.body };
}

/** Each step becomes a turn of the model's prompt, and providers refuse a turn that is empty or has only reasoning. */
function withoutEmptySteps(message: UIMessage): UIMessage[] {
  if (message.role !== "assistant") return [message];
  const steps: UIMessage["parts"][] = [[]];
  for (const part of message.parts) {
    if (part.type === "step-start") steps.push([]);
    steps.at(-1)!.push(part);
  }
  const isWords = ({ type }: UIMessage["parts"][number]) => type === "text" || type === "reasoning";
  const kept = { ...message, parts: steps.flatMap((step) => (step.some(isOutput) ? step : step.filter((part) => !isWords(part)))) };
  return contentOf(kept).length > 0 ? [kept] : [];
}

/** Whether a part reaches the prompt, even with `ignoreIncompleteToolCalls`. */
function isOutput(part: UIMessage["parts"][number]): boolean {
  if (!isToolUIPart(part)) return part.type === "file" || (part.type === "text" && part.text.trim() !== "");
  if (part.state === "output-available") return !part.preliminary;
  return ["approval-responded", "output-error", "output-denied"].includes(part.state);
}
