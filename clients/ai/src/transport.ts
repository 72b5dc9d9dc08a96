/** The browser's side: sends requests, and follows their answers. */
import { type Json, type Room, RoomkeeperError, type WindowSnapshot } from "@roomkeeper/client";
import type { ChatTransport, UIMessage, UIMessageChunk } from "ai";
import { ChunkReader } from "./chunks.js";
import { DEFAULT_LIMIT, loadHistory, messagesOf } from "./history.js";
import { replayEarlier, toolPartsOf, updatesOf } from "./tools.js";
import { isRefused, isRunning, type Stop, turnsOf } from "./turns.js";
import { until, whileOpen } from "./watch.js";

export interface RoomTransportOptions {
  /** The user who answers with `respond`. Without it, only the room's app can answer. */
  readonly worker?: string;
}

export interface RoomTransport<M extends UIMessage = UIMessage> extends ChatTransport<M> {
  readonly resumeStreamIsReplay: true;
  /**
   * Loads about the newest `limit` messages, by default 100, once there is a connection. It leaves out a running answer, which
   * `useChat` then resumes.
   */
  readonly loadMessages: (limit?: number) => Promise<M[]>;
}

/** Returns the transport for one `useChat`, whose chat is this room. */
export function roomTransport<M extends UIMessage = UIMessage>(room: Room, { worker }: RoomTransportOptions = {}): RoomTransport<M> {
  /** The request whose answer `loadMessages` left out. It is resumed even if it has ended meanwhile. */
  let omitted: string | undefined;
  let resumes = 0;

  const select = ({ items }: WindowSnapshot) => turnsOf(items, ({ from, via }) => (via ? via === "room" : from === worker));
  const load = (limit: number, signal?: AbortSignal) => whileOpen(room.window(), (window) => loadHistory(window, select, limit, signal));

  async function read(id: string, emit: (chunk: UIMessageChunk) => void, signal: AbortSignal): Promise<void> {
    const reader = new ChunkReader();
    const seen = { request: false, answer: false };
    const isOver = (snapshot: WindowSnapshot) => {
      const turn = select(snapshot).findLast(({ request }) => request.id === id);
      const isLost = (seen.request && !turn) || (seen.answer && !turn?.answer);
      if (isLost && snapshot.status === "live") throw new Error("the room no longer has the request or its answer");
      if (isLost || !turn) return false;
      if (isRefused(turn)) throw turn.request.error;
      seen.request ||= turn.request.state === "stored";
      seen.answer ||= turn.answer !== undefined;
      reader.read(turn).forEach(emit);
      return !isRunning(turn);
    };
    await until(room.window(), isOver, signal);
  }

  /** The chunks of the answer to the request `id`, after `first`. Aborting `signal` stops the answer for everybody. */
  function follow(id: string, first: readonly UIMessageChunk[], signal?: AbortSignal): ReadableStream<UIMessageChunk> {
    const reading = new AbortController();
    const stop = () => {
      reading.abort();
      const resumesAtAbort = resumes;
      // `resumeStream` also aborts its predecessor, just before it reconnects.
      queueMicrotask(() => {
        if (resumes === resumesAtAbort) sendStop(room, id);
      });
    };
    signal?.addEventListener("abort", stop);
    return new ReadableStream({
      start(controller) {
        for (const chunk of first) controller.enqueue(chunk);
        read(id, (chunk) => controller.enqueue(chunk), reading.signal)
          .then(() => controller.close())
          .catch((error) => controller.error(error))
          .finally(() => {
            signal?.removeEventListener("abort", stop);
            if (omitted === id) omitted = undefined;
          });
      },
      cancel: () => reading.abort(),
    });
  }

  return {
    resumeStreamIsReplay: true,

    async loadMessages(limit = DEFAULT_LIMIT) {
      const history = await load(limit);
      const last = history.turns.at(-1);
      omitted = last && isRunning(last) ? last.request.id : undefined;
      return (await messagesOf(history)) as M[];
    },

    async sendMessages({ messages, trigger, messageId, body, abortSignal }) {
      const subject = subjectOf(messages, trigger === "regenerate-message", messageId);
      // Usually this sends at once, so that the outbox has the request while the device is offline.
      const answers = messages.filter(({ role }) => role === "assistant");
      const hasTools = subject.continues !== undefined || toolPartsOf(answers.slice(-1)).length > 0;
      const tools = hasTools ? updatesOf(messages, await messagesOf(await load(messages.length, abortSignal))) : undefined;
      abortSignal?.throwIfAborted();
      const id = room.send({ type: "ask", ...subject, tools, body } as Json);
      omitted = undefined;
      return follow(id, [{ type: "start", messageId: subject.continues ?? id }], abortSignal);
    },

    async reconnectToStream({ abortSignal }) {
      resumes++;
      const { entries, turns } = await load(DEFAULT_LIMIT, abortSignal);
      abortSignal?.throwIfAborted();
      const turn = turns.find(({ request }) => request.id === omitted) ?? turns.slice(-1).find(isRunning);
      const entry = turn && entries.findLast((entry) => entry.turns.includes(turn));
      if (!entry) return null;
      const earlier = replayEarlier(entry.turns.slice(0, entry.turns.indexOf(turn) + 1));
      return follow(turn.request.id, [{ type: "start", messageId: entry.id }, ...earlier], abortSignal);
    },
  };
}

function sendStop(room: Room, id: string): void {
  try {
    room.send({ type: "stop" } satisfies Stop, { ref: id, unread: false });
  } catch (error) {
    // A page that signs out closes its client, and then unmounts its chat.
    if (!(error instanceof RoomkeeperError && error.code === "client_closed")) throw error;
  }
}

/** The fields of an `Ask` that say what to answer. */
function subjectOf(messages: readonly UIMessage[], regenerates: boolean, messageId: string | undefined) {
  const message = messages.find(({ id }) => id === messageId) ?? messages.at(-1);
  if (message?.role === "user") return { message, replaces: regenerates || messageId !== undefined || undefined };
  if (message?.role === "assistant" && messageId === message.id) return { continues: message.id };
  throw new TypeError("a room takes only a user's message, or the continuation of an answer");
}
