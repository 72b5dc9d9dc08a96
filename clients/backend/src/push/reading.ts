/** Reads the present state of a notification. It reads as the recipient, so the node applies their grant. */
import { isRefusal } from "../errors.js";
import { type Nodes, pathOfRoom, readerOf } from "../nodes.js";
import type { Action, Message, Meta, Notification } from "../types.js";
import { withoutContent } from "./content.js";
import type { UnreadJob } from "./job.js";
import { isRoomGone, type Page } from "./room.js";

/** A summary lists at most this many threads. */
const THREADS_LISTED = 20;

interface Summary<Data> {
  life: string;
  first: number;
  committed: number;
  read?: number;
  unread: number;
  thread_unread?: number;
  mentions?: number;
  threads?: { root: string }[];
  last?: Message<Data>;
  actions?: Action[];
  meta?: Meta;
  notify?: { level?: string; muted_until?: number };
}

/** Returns nothing if the user has read the message, can no longer see it, or has silenced the room. */
export async function readNotification<Data>(nodes: Nodes, job: UnreadJob): Promise<Notification<Data> | undefined> {
  const { user, room, life, tag, offset, reason, replaces, hasContent } = job;
  const get = <Reply>(path: string, { asBackend = false } = {}): Promise<Reply> =>
    nodes.call({ method: "GET", path: pathOfRoom(room) + path, ...(!asBackend && { as: readerOf(user, room) }) });

  async function readMessage({ last, actions }: Summary<Data>): Promise<Message<Data> | undefined> {
    if (last?.offset === offset && !last.stream) return last;
    // The summary has shown that the user may see this offset, but a page needs `history`.
    const asBackend = actions?.includes("history") === false;
    const { items } = await get<Page<Data>>(`/messages?current=true&life=${life}&from=${offset}&limit=1`, { asBackend });
    return items.find((item) => item.offset === offset && !item.redacted);
  }

  async function isUnread({ thread, ref }: Message<Data>, { committed, read = 0, threads = [] }: Summary<Data>): Promise<boolean> {
    if (!thread) return offset > Math.max(committed, read);
    if (threads.length < THREADS_LISTED && !threads.some(({ root }) => root === ref)) return false;
    return offset > (await get<{ committed: number }>(`/cursors/thread:${ref}`)).committed;
  }

  try {
    const { value: summary } = await get<{ value: Summary<Data> }>("/views/~cluster:summary");
    const { notify, meta, mentions = 0 } = summary;
    const isSilenced = notify?.level === "none" || (notify?.muted_until ?? 0) > Date.now();
    if (summary.life !== life || offset < summary.first || isSilenced) return undefined;
    const message = await readMessage(summary);
    if (!message || !(await isUnread(message, summary))) return undefined;
    return {
      user,
      room,
      life,
      tag,
      reason,
      offset,
      unread: summary.unread + (summary.thread_unread ?? 0),
      mentions,
      ...(replaces !== undefined && { replaces }),
      ...(hasContent && meta && { meta }),
      message: hasContent ? message : withoutContent(message),
    };
  } catch (error) {
    if (isRoomGone(error) || isRefusal(error, "forbidden") || isRefusal(error, "trimmed")) return undefined;
    throw error;
  }
}

/** Returns nothing if the count is incomplete, so that the device keeps its badge. */
export async function readBadge(nodes: Nodes, user: string, prefix: string): Promise<number | undefined> {
  const { users, incomplete } = await nodes.call<{ users: Record<string, { messages: number }>; incomplete?: true }>({
    method: "POST",
    path: "/v1/unread",
    body: { prefix },
    isIdempotent: true,
    as: readerOf(user, "*"),
  });
  return incomplete ? undefined : users[user]?.messages;
}
