/** Builds the messages of a chat from its turns. */
import type { RoomWindow, WindowSnapshot } from "@roomkeeper/client";
import { isToolUIPart, readUIMessageStream, type UIMessage, type UIMessageChunk } from "ai";
import { ChunkReader } from "./chunks.js";
import { applyUpdates } from "./tools.js";
import { isRefused, isRunning, type Turn } from "./turns.js";
import { until } from "./watch.js";

/** A window drops its newest messages beyond 10,000. */
const ITEMS_MAX = 5_000;
export const DEFAULT_LIMIT = 100;

/** A user's message, or the turns whose answers form an assistant's message. */
interface Entry {
  readonly id: string;
  readonly message?: UIMessage;
  readonly turns: Turn[];
}

/** The newest entries of a chat, and all loaded turns. */
export interface History {
  readonly entries: readonly Entry[];
  readonly turns: readonly Turn[];
}

/** Loads pages of a subscribed window until they have `limit` entries. */
export async function loadHistory(
  window: RoomWindow,
  select: (snapshot: WindowSnapshot) => Turn[],
  limit: number,
  signal?: AbortSignal,
): Promise<History> {
  if (!Number.isInteger(limit) || limit < 1) throw new RangeError(`limit is ${limit}: expected a whole number from 1`);
  for (;;) {
    const snapshot = await until(window, ({ status, loadingOlder }) => status === "live" && !loadingOlder, signal);
    const hasOlder = snapshot.hasOlder && snapshot.items.length < ITEMS_MAX;
    const turns = select(snapshot).filter((turn) => !isRefused(turn));
    const entries = entriesOf(turns, hasOlder);
    if (entries.length > limit || !hasOlder) {
      // Models expect a chat to begin with the user.
      const start = entries.findLastIndex(({ message }, index) => message && index <= entries.length - limit);
      return { entries: entries.slice(Math.max(start, 0)), turns };
    }
    await window.loadOlder();
  }
}

function entriesOf(turns: readonly Turn[], hasOlder: boolean): Entry[] {
  const entries: Entry[] = [];
  for (const turn of turns) {
    const { message, replaces, continues } = turn.ask;
    if (!message) {
      entries.findLast(({ id }) => id === continues)?.turns.push(turn);
      continue;
    }
    const replaced = replaces ? entries.findLastIndex(({ id }) => id === message.id) : -1;
    if (replaced >= 0) entries.length = replaced;
    // All entries so far may follow the replaced message.
    else if (replaces && hasOlder) entries.length = 0;
    entries.push({ id: message.id, message, turns: [] }, { id: turn.request.id, turns: [turn] });
  }
  return entries;
}

/** The messages, without the answers that are running or redacted. */
export async function messagesOf({ entries, turns }: History): Promise<UIMessage[]> {
  const messages: UIMessage[] = [];
  for (const entry of entries) {
    let message: UIMessage = structuredClone(entry.message) ?? { id: entry.id, role: "assistant", parts: [] };
    for (const turn of entry.turns.filter((turn) => turn.answer && !isRunning(turn))) {
      message = await extend(message, new ChunkReader().read(turn));
      if (!message.parts.some(isToolUIPart)) continue;
      for (const later of turns.slice(turns.indexOf(turn) + 1)) applyUpdates(message, later.ask.tools ?? []);
    }
    if (message.parts.length > 0) messages.push(message);
  }
  return messages;
}

async function extend(message: UIMessage, chunks: readonly UIMessageChunk[]): Promise<UIMessage> {
  const stream = new ReadableStream<UIMessageChunk>({
    start(controller) {
      for (const chunk of chunks) if (chunk.type !== "error") controller.enqueue(chunk);
      controller.close();
    },
  });
  let latest = message;
  let isDamaged = false;
  const onError = () => {
    isDamaged = true;
  };
  for await (const snapshot of readUIMessageStream({ message, stream, onError })) latest = snapshot;
  // One malformed answer must not make the chat unreadable.
  if (isDamaged) latest.parts.push({ type: "data-incomplete", data: { reason: "error" } });
  return latest;
}
