/** Compares pages, threads, windows and the inbox with the model. docs/reading.md has the rules. */
import assert from "node:assert/strict";
import type { RoomWindow, WindowMessage } from "@roomkeeper/client";
import type { Current, Item, Page, Summary } from "../clients/typescript/src/wire.js";
import { assertSame } from "./assertions.js";
import type { Entry, Model, User } from "./model.js";
import type { System } from "./system/system.js";
import { type Text, textsIn } from "./text.js";

/** A message as people see it. */
interface Shown {
  text: Text | undefined;
  replies: number;
  reactions: number;
  latestReactions: Text[];
  parts: Text[];
  progress: string | undefined;
}

function messagesOf(model: Model, user: User): Entry[] {
  return model.visible(user).filter(({ kind, author, isTrimmed }) => kind === "message" && author !== "timer" && !isTrimmed);
}

function expected(model: Model, entries: Entry[]): Shown[] {
  return entries.map(({ text, stream }) => {
    const related = model.retained().filter((entry) => entry.ref === text);
    const reactions = related.filter(({ kind }) => kind === "reaction");
    const parts = model.retained().filter(({ kind, message }) => kind === "part" && message === text);
    return {
      text: model.latest(text),
      replies: related.length - reactions.length,
      reactions: reactions.length,
      latestReactions: reactions.map((reaction) => model.latest(reaction.text)),
      parts: parts.map((part) => part.text),
      progress: stream && (model.hasEnded(text) ? "ended" : "streaming"),
    };
  });
}

/** Leaves out messages without a text, which are redacted or the app's events, and unsent ones. */
function found(messages: readonly (Current | WindowMessage)[]): Shown[] {
  const stored = messages.filter(({ data, offset }) => offset !== undefined && textsIn(data).length > 0);
  return stored.map((message) => {
    const { data, replies = 0, reactions = 0, parts, progress } = message;
    const latest = "latestReactions" in message ? message.latestReactions : message.latest_reactions;
    const latestReactions = textsIn(latest?.map((reaction) => reaction.data));
    return { text: textsIn(data)[0], replies, reactions, latestReactions, parts: textsIn(parts), progress };
  });
}

/** The message of the newest reply. Its thread is the one that is checked. */
function threadRoot(model: Model): Text | undefined {
  return model.log.findLast(({ kind, ref }) => kind === "message" && ref)?.ref;
}

function threadOf(model: Model, user: User, root: Text): Shown[] {
  const replies = messagesOf(model, user).filter(({ ref }) => ref === root);
  return expected(model, replies);
}

export async function checkPages(model: Model, system: System, user: User): Promise<void> {
  if (!model.room) return;
  const read = (query: string) => system.read<Page>(user, `/v1/rooms/${system.room}/messages?current=true&${query}`);
  const page = await read("limit=1000");
  assertSame(page.status, model.hasAccess(user) ? 200 : 403, `access to pages is wrong: ${user} gets`);
  if (!model.hasAccess(user)) return;
  assertSame(found(page.body.items), expected(model, messagesOf(model, user)), `a page is wrong: ${user} reads`);

  const root = threadRoot(model);
  if (!root) return;
  const thread = await read(`ref=${system.ids.get(root)}`);
  assertSame(found(thread.body.items), threadOf(model, user, root), `a thread is wrong: ${user} reads`);
  if (model.entry(root)?.isRemoved) return;
  const jump = await read(`id=${system.ids.get(root)}&limit=1`);
  const isReadable = messagesOf(model, user).some(({ text }) => text === root);
  assertSame(jump.status, isReadable ? 200 : 404, `a jump is wrong: ${user} gets`);
}

async function loadAll(window: RoomWindow, user: User): Promise<Shown[]> {
  if (window.getSnapshot().hasOlder) await window.loadOlder();
  const { status, error, messages } = window.getSnapshot();
  assert(status === "live", `a window is not live: that of ${user} is ${status}, with the error ${error}`);
  return found(messages);
}

export async function checkWindows(model: Model, system: System, user: User): Promise<void> {
  const device = system.devices[user];
  if (!device.isRoomOpen) return;
  if (device.room.getSnapshot().status !== "live")
    return assertSame(found(device.window.getSnapshot().messages), [], `a window outlives its room: ${user} sees`);

  const messages = messagesOf(model, user);
  const roots = messages.filter(({ ref }) => !ref);
  assertSame(await loadAll(device.window, user), expected(model, roots), `a window is wrong: ${user} sees`);
  const root = threadRoot(model);
  if (!root) return;
  const thread = device.openThread(system.ids.get(root)!);
  assertSame(await loadAll(thread, user), threadOf(model, user, root), `a thread's window is wrong: ${user} sees`);
  const shown = thread.getSnapshot().root;
  const readable = messages.filter(({ text }) => text === root);
  const shownRoots = found(shown?.kind === "message" ? [shown] : []);
  assertSame(shownRoots, expected(model, readable), `a thread's root is wrong: ${user} sees`);
}

/** The model knows no offsets and not the app's own events, so the log supplies both, and the node the cursor. */
export async function checkInbox(model: Model, system: System, user: User): Promise<void> {
  const { client, room } = system.devices[user];
  const names = client.grantedRooms.getSnapshot().rooms.map(({ name }) => name);
  assertSame(names, model.room?.grants.has(user) ? [system.room] : [], `an inbox has the wrong rooms: ${user} has`);
  if (!model.hasAccess(user)) return;

  const log = await system.log<Item>(user);
  const { body: summary } = await system.read<{ value: Summary }>(user, `/v1/rooms/${system.room}/views/~cluster:summary`);
  const { committed, unread } = summary.value;
  const isMessage = (item: Item) => {
    const [text] = textsIn(item);
    return text ? messagesOf(model, user).some((entry) => entry.text === text) : item.data && item.via !== "timer" && item.unread !== false;
  };
  const messages = log.items.filter(isMessage);
  const unreadAfter = (read: number) => messages.filter(({ offset, from }) => offset > read && from !== user).length;
  assertSame(unread, unreadAfter(committed), `a summary miscounts: ${user} has`);

  const snapshot = room.getSnapshot();
  const isLive = snapshot.status === "live";
  // An erasure removes the cursor, and the device keeps its own position.
  const read = isLive ? Math.max(snapshot.read ?? 0, committed) : committed;
  if (isLive) assertSame([snapshot.read, snapshot.unread], [read, unreadAfter(read)], `a room miscounts: ${user} has`);
  const last = textsIn(messages.at(-1)).map((text) => model.latest(text));
  for (const line of client.grantedRooms.getSnapshot().rooms) {
    const shown = textsIn(line.last?.kind === "message" && line.last.data);
    assertSame([line.unread, shown], [unreadAfter(read), last], `an inbox is wrong: ${user} sees`);
  }
}
