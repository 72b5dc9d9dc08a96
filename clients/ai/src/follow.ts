/** Streams an answer from the room to `useChat`. */
import type { RoomWindow, WindowSnapshot } from "@roomkeeper/client";
import type { UIMessageChunk } from "ai";
import { ChunkReader } from "./chunks.js";
import { isRefused, isRunning, type Turn } from "./turns.js";
import { until } from "./watch.js";

/** Calls `show` with each state of the turn of the request `id`, until that has stopped running. Returns its last state. */
export async function watchTurn(
  window: RoomWindow,
  select: (snapshot: WindowSnapshot) => Turn[],
  id: string,
  show: (turn: Turn, chunks: UIMessageChunk[]) => void,
  signal: AbortSignal,
): Promise<Turn> {
  const reader = new ChunkReader();
  const seen = { request: false, answer: false };
  const turnIn = (snapshot: WindowSnapshot) => select(snapshot).findLast(({ request }) => request.id === id);
  const isOver = (snapshot: WindowSnapshot) => {
    const turn = turnIn(snapshot);
    const isLost = turn ? seen.answer && !turn.answer : seen.request || snapshot.items.some((item) => item.id === id);
    if (isLost && snapshot.status === "live") throw new Error("the room no longer has the request or its answer");
    if (isLost || !turn) return false;
    if (isRefused(turn)) throw turn.request.error;
    seen.request ||= turn.request.state === "stored";
    seen.answer ||= turn.answer !== undefined;
    show(turn, reader.read(turn));
    return !isRunning(turn);
  };
  return turnIn(await until(window, isOver, signal))!;
}

/** The chunks that `produce` emits. If it rejects, the stream fails after them: an ordinary one would drop those that are still unread. */
export function streamOf(
  produce: (emit: (chunk: UIMessageChunk) => void) => Promise<void>,
  cancel: () => void,
): ReadableStream<UIMessageChunk> {
  let outcome: Promise<void>;
  const source = new ReadableStream<UIMessageChunk>({
    start(controller) {
      outcome = produce((chunk) => controller.enqueue(chunk));
      const close = () => controller.close();
      outcome.then(close, close);
    },
  }).getReader();
  const pull = async (controller: ReadableStreamDefaultController<UIMessageChunk>) => {
    const { done, value } = await source.read();
    if (!done) return controller.enqueue(value);
    await outcome;
    controller.close();
  };
  return new ReadableStream({ pull, cancel }, { highWaterMark: 0 });
}

/** `useChat` takes this for a call of its own `stop`, so it reports no error and sends nothing by itself. */
export function stopped(): Error {
  return new DOMException("the answer was stopped", "AbortError");
}
