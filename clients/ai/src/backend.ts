/** The backend's side: reads a request, and answers it. */
import type { Json, Room, RoomWindow, WindowSnapshot } from "@roomkeeper/client";
import type { UIMessage, UIMessageChunk } from "ai";
import { failure } from "./chunks.js";
import { DEFAULT_LIMIT, loadHistory, messagesOf } from "./history.js";
import { isRunning, type Turn, turnsOf } from "./turns.js";
import { until, whileOpen } from "./watch.js";
import { ChunkWriter } from "./writer.js";

/** What `useChat` would have posted. */
export interface ChatRequest<M extends UIMessage = UIMessage> {
  /** The chat up to the request. */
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

/** Reads the request with this message id. Rejects if the room has none. */
export function loadRequest<M extends UIMessage = UIMessage>(room: Room, id: string, options?: RequestOptions): Promise<ChatRequest<M>> {
  return whileOpen(room.window({ around: id }), (window) => readRequest(window, id, options));
}

/**
 * Answers the request with this message id, unless it is no request, was stopped or has an answer. Resolves when the outbox has the whole
 * answer. If `generate` fails, it ends the answer with an error that has no details, and rejects.
 */
export function respond<M extends UIMessage = UIMessage>(
  room: Room,
  id: string,
  generate: Generate<M>,
  options?: RequestOptions,
): Promise<void> {
  return whileOpen(room.window({ around: id }), async (window) => {
    while ((await until(window, ({ status, loadingNewer }) => status === "live" && !loadingNewer)).hasNewer) await window.loadNewer();
    const request = turnsUpTo(window.getSnapshot(), id).length > 0 && (await readRequest<M>(window, id, options));
    const turn = turnsUpTo(window.getSnapshot(), id).at(-1);
    if (!request || !turn || turn.answer || !isRunning(turn)) return;

    const stopped = new AbortController();
    const writer = new ChunkWriter(room.stream({ type: "answer" }, { ref: id, allowGaps: true }), (error) => stopped.abort(error));
    const isUnwanted = (snapshot: WindowSnapshot) => {
      const turn = turnsUpTo(snapshot, id).at(-1);
      return snapshot.status === "live" && (!turn || !isRunning(turn));
    };
    const stop = () => stopped.abort();
    until(window, isUnwanted, stopped.signal).then(stop, stop);
    try {
      const chunks = await generate({ ...request, abortSignal: stopped.signal });
      await chunks.pipeTo(new WritableStream({ write: (chunk) => writer.add(chunk) }), { signal: stopped.signal });
      writer.end();
    } catch (error) {
      writer.end(stopped.signal.aborted ? { type: "abort" } : failure("the worker failed"));
      if (!stopped.signal.aborted) throw error;
    } finally {
      stop();
    }
  });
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
  return { messages: (await messagesOf(history)) as M[], from: turn.request.from, body: turn.ask.body };
}
