/** Compares what backends read of a conversation with the model: summaries, badges, cursors and grants. docs/conversations.md has the rules. */
import assert from "node:assert/strict";
import type { Badge, Badges, Seen } from "@roomkeeper/client";
import type { Commands, Item, Page, Summary } from "../clients/typescript/src/wire.js";
import { assertSame, assertSubset } from "./assertions.js";
import { type Entry, type Model, USERS, type User } from "./model.js";
import { badgeOf, countsAfter, descriptionIn, descriptionOf, FAR_FUTURE, messagesIn } from "./summaries.js";
import type { System } from "./system/system.js";
import { type Credential, READER_ACTIONS } from "./system/tokens.js";
import type { Text } from "./text.js";

const SUMMARY = "/views/~cluster:summary";

export interface Cursors {
  room: number;
  /** By the root's text. */
  threads: Map<Text, number>;
}

/** A token without `manage`, whatever the user's device has. */
function readerToken(user: User): Credential {
  return { user, rooms: "*", actions: READER_ACTIONS };
}

function replies(model: Model): Entry[] {
  return model.retained().filter(({ kind, ref }) => kind === "message" && ref);
}

/** The positions of the users who need no `manage` to read the room. */
export async function readCursors(model: Model, system: System): Promise<Map<User, Cursors>> {
  const roots = [...new Set(replies(model).map(({ ref }) => ref!))];
  const read = async (user: User): Promise<[User, Cursors]> => {
    const threads = await Promise.all(roots.map(async (root) => [root, await system.threadCursor(user, root)] as const));
    return [user, { room: await system.cursor(user, "read"), threads: new Map(threads) }];
  };
  return new Map(await Promise.all(USERS.filter((user) => model.hasAccess(user, false)).map(read)));
}

export function unreadReplies(model: Model, system: System, root: Text, cursor: number): number {
  return replies(model).filter(({ text, ref }) => ref === root && system.offsets.get(text)! > cursor).length;
}

/** Call it until it passes, because a device's read mark may arrive between two of its requests. */
export async function checkConversation(model: Model, system: System): Promise<void> {
  assertSubset(model.checked, system.moderator.accepted, "a text passes unchecked:");
  const cursors = await readCursors(model, system);
  await Promise.all(USERS.map((user) => checkUser(model, system, user, cursors)));
  if (model.room?.access === "granted") await checkGrants(model, system);
}

async function checkUser(model: Model, system: System, user: User, cursors: Map<User, Cursors>): Promise<void> {
  const own = cursors.get(user);
  const { body: room } = await system.send<{ meta?: { title: string } }>(readerToken(user), "GET", "");
  assertSame(room.meta?.title, own && model.room!.title, `a room's description is wrong: ${user} reads`);
  const summary = await system.send<{ value?: Summary }>("operator", "GET", `${SUMMARY}?user=${user}`);
  assertSame(summary.status === 200, own !== undefined, `access to a user's summary is wrong: whether ${user} has one is`);
  if (!own) return checkBadges(system, user, { rooms: 0, messages: 0, mentions: 0 });

  const log = await system.log<Item>(readerToken(user));
  const counts = countsAfter(messagesIn(log.items, model.messages(user, false)), user, own.room);
  const { unread, mentions = 0 } = summary.body.value!;
  assertSame({ unread, mentions }, counts, `a user's summary miscounts: for ${user}, a backend reads`);
  assertSame(descriptionIn(summary.body.value!), descriptionOf(model, user), `a user's summary is wrong: for ${user}, a backend reads`);
  await checkBadges(system, user, badgeOf(model, user, counts));
  await checkUnreadReplies(model, system, user, own);
  await checkSeen(model, system, user, cursors);
}

async function checkBadges(system: System, user: User, badge: Badge): Promise<void> {
  const own = await system.post<Badges>(readerToken(user), "/v1/unread", {});
  assertSame(own.body, { users: { [user]: badge } }, `a badge is wrong: ${user} reads`);
  const { body } = await system.post<Partial<Badges>>("operator", "/v1/unread", { users: USERS });
  assertSame(body.users?.[user], badge, `a badge is wrong: for ${user}, a backend reads`);
}

async function checkUnreadReplies(model: Model, system: System, user: User, { threads }: Cursors): Promise<void> {
  const page = await system.send<Page>(readerToken(user), "GET", "/messages?current=true&limit=1000&threads=true");
  for (const { text } of model.messages(user, false)) {
    const message = page.body.items.find(({ id }) => id === system.ids.get(text));
    assert(message, `a page with threads lacks a message: ${user} misses ${text}`);
    const expected = unreadReplies(model, system, text, threads.get(text) ?? 0);
    assertSame(message.unread_replies ?? 0, expected, `a thread miscounts: for ${text}, ${user} has`);
  }
}

async function checkSeen(model: Model, system: System, user: User, cursors: Map<User, Cursors>): Promise<void> {
  // A cursor at 0 and a missing one say the same.
  const moved = (seen: Seen = {}) => Object.fromEntries(Object.entries(seen).filter(([, offset]) => offset > 0));
  const positions = Object.fromEntries([...cursors].map(([member, { room }]) => [member, room]));
  const expected = model.room!.hasReceipts ? moved(positions) : {};
  const args = encodeURIComponent(JSON.stringify({ seen: true }));
  const { body } = await system.send<{ value: Summary }>(readerToken(user), "GET", `${SUMMARY}?args=${args}`);
  assertSame(moved(body.value.seen), expected, `receipts are wrong: ${user} reads`);

  const { isOnline, status } = model.devices[user];
  const { isRoomOpen, room } = system.devices[user];
  if (isOnline && status === "live" && isRoomOpen) assertSame(moved(room.seen.getSnapshot()), expected, `receipts are wrong: ${user} sees`);
}

async function checkGrants(model: Model, system: System): Promise<void> {
  const { grants } = await system.request<Commands["grants"][1]>("GET", "/grants");
  const found = grants.map(({ user, restricted_until }) => [user, restricted_until]);
  const expected = model.members().map((user) => [user, model.room!.restrictions.has(user as User) ? FAR_FUTURE : undefined]);
  assertSame(found, expected, "the list of grants is wrong: it has");
}
