/**
 * A notification covers a whole burst, and shows one of its messages. If the user has blocked that message's sender, another message of the
 * burst must take its place. The Python package has the same rule.
 */
import { hasContent, withoutContent } from "./content.js";
import { isRefusal } from "./errors.js";
import { type Nodes, pathOfRoom } from "./nodes.js";
import type { Message, Notification, Recipient } from "./types.js";

/** A message waits for up to two delays. */
const DELAYS_PER_BURST = 2;

interface Summary {
  life: string;
  committed: number;
  read?: number;
  replies?: number;
  threads?: { root: string; unread: number }[];
  notify?: { level?: string };
  default_level?: string;
}

interface Page<Data> {
  items: (Message<Data> & { progress?: string })[];
}

/** Returns the burst's newest unread message that notifies the user. A mention or a reply goes first. */
export async function findSubstitute<Data>(
  nodes: Nodes,
  notification: Notification<Data>,
  blocked: readonly string[],
  delayMs: number,
): Promise<Notification<Data> | undefined> {
  try {
    return await search(nodes, notification, new Set(blocked), DELAYS_PER_BURST * delayMs);
  } catch (error) {
    if (isRefusal(error, "not_found") || isRefusal(error, "forbidden")) return undefined;
    throw error;
  }
}

async function search<Data>(
  nodes: Nodes,
  notification: Notification<Data>,
  blocked: ReadonlySet<string>,
  burstMs: number,
): Promise<Notification<Data> | undefined> {
  const { user, room, life, message: shown } = notification;
  const get = <Reply>(path: string): Promise<Reply> => nodes.call({ method: "GET", path: pathOfRoom(room) + path, as: { user, room } });
  const { value: summary } = await get<{ value: Summary }>("/views/~cluster:summary");
  const { committed, read = 0, replies = 0, threads = [], notify, default_level: defaultLevel = "all" } = summary;
  const level = notify?.level === undefined || notify.level === "default" ? defaultLevel : notify.level;
  if (summary.life !== life || level === "none") return undefined;
  const { items } = await get<Page<Data>>(`/messages?current=true&time=${Math.max(0, shown.time - burstMs)}&limit=1000`);

  function isUnread({ offset, thread, ref }: Message<Data>): boolean {
    if (!thread) return offset > Math.max(committed, read);
    const later = items.filter((item) => item.ref === ref && item.offset > offset);
    return later.length < (threads.find(({ root }) => root === ref)?.unread ?? 0);
  }

  async function reasonFor({ mentions, thread, ref }: Message<Data>): Promise<Recipient["reason"]> {
    if (mentions?.all || mentions?.users?.includes(user)) return "mention";
    if (thread) return "reply";
    if (ref === undefined || replies === 0) return "message";
    const original = await get<Page<Data>>(`/messages?current=true&id=${ref}&limit=1`).catch((error: unknown) => {
      if (isRefusal(error, "not_found") || isRefusal(error, "trimmed")) return undefined;
      throw error;
    });
    return original?.items[0]?.from === user ? "reply" : "message";
  }

  let found: Notification<Data> | undefined;
  for (const item of items.toReversed()) {
    const isComplete = !item.redacted && (item.progress ?? "ended") === "ended";
    const isWanted = item.from !== user && !blocked.has(item.from) && item.unread !== false;
    if (!isComplete || !isWanted || item.time > shown.time + burstMs || !isUnread(item)) continue;
    const reason = await reasonFor(item);
    const substitute = { ...notification, reason, offset: item.offset, message: hasContent(shown) ? item : withoutContent(item) };
    if (reason !== "message") return substitute;
    if (level === "all") found ??= substitute;
  }
  return found;
}
