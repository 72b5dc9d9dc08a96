/** Builds the messages of a chat from its turns. */
import type { RoomWindow, WindowSnapshot } from "@roomkeeper/client";
import { isToolUIPart, readUIMessageStream, type UIMessage, type UIMessageChunk } from "ai";
import { ChunkReader, incomplete } from "./chunks.js";
import { applyUpdates, outputsAfter } from "./tools.js";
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
  const historyOf = (snapshot: WindowSnapshot) => {
    const turns = select(snapshot).filter((turn) => !isRefused(turn));
    return { entries: entriesOf(turns, canLoadOlder(snapshot)), turns };
  };
  const { entries, turns } = historyOf(await loadOlderUntil(window, (snapshot) => historyOf(snapshot).entries.length > limit, signal));
  // Models expect a chat to begin with the user.
  const start = entries.findLastIndex(({ message }, index) => message && index <= entries.length - limit);
  return { entries: entries.slice(Math.max(start, 0)), turns };
}

/** Loads pages of a subscribed window until it has enough, or all that it can hold. */
export async function loadOlderUntil(
  window: RoomWindow,
  hasEnough: (snapshot: WindowSnapshot) => boolean,
  signal?: AbortSignal,
): Promise<WindowSnapshot> {
  for (;;) {
    const snapshot = await until(window, ({ status, loadingOlder }) => status === "live" && !loadingOlder, signal);
    if (!canLoadOlder(snapshot) || hasEnough(snapshot)) return snapshot;
    await window.loadOlder();
  }
}

function canLoadOlder({ hasOlder, items }: WindowSnapshot): boolean {
  return hasOlder && items.length < ITEMS_MAX;
}

export function entriesOf(turns: readonly Turn[], hasOlder: boolean): Entry[] {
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
    for (const turn of entry.turns.filter(hasEnded)) {
      message = await extend(message, new ChunkReader().read(turn));
      if (!message.parts.some(isToolUIPart)) continue;
      applyUpdates(message, outputsAfter(turn, entry.id));
      for (const later of turns.slice(turns.indexOf(turn) + 1)) {
        applyUpdates(message, [...(later.ask.tools ?? []), ...outputsAfter(later, entry.id)]);
      }
    }
    if (message.parts.length > 0) messages.push(message);
  }
  return messages;
}

function hasEnded(turn: Turn): boolean {
  return turn.answer ? !isRunning(turn) : turn.isStopped && !turn.isRedacted;
}

/** The last of an assistant's turns that a browser's copy of its message reflects. A turn that has added nothing counts as reflected. */
export async function lastTurnIn(copy: UIMessage, turns: readonly Turn[]): Promise<Turn | undefined> {
  let message: UIMessage = { id: copy.id, role: "assistant", parts: [] };
  let last: Turn | undefined;
  for (const turn of turns) {
    const before = contentOf(message).length;
    message = await extend(message, new ChunkReader().read(turn));
    const isNews = isRunning(turn) || contentOf(message).length > before;
    if (last && isNews && before >= contentOf(copy).length) break;
    last = turn;
  }
  return last;
}

export function contentOf({ parts }: UIMessage): UIMessage["parts"] {
  return parts.filter(({ type }) => type !== "step-start" && type !== "data-incomplete");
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
  if (isDamaged) latest.parts.push(incomplete("error"));
  return latest;
}
