/** Compares what backends read of a conversation with the model: summaries, badges, lists, receipts and grants. */
import assert from "node:assert/strict";
import type { Badges, Seen } from "@roomkeeper/client";
import type { Commands, Page, Summary } from "../../clients/typescript/src/wire/protocol.js";
import { assertSame, assertSubset } from "./assertions.js";
import type { Model } from "./model.js";
import { blockedBy, endedRegistrations, hasBlocked, registrationsBefore } from "./rules/people.js";
import { badgeOf, newsOf, totalOf, unreadReplies } from "./rules/unread.js";
import { USERS, type User } from "./state.js";
import { checkSummary, SUMMARY } from "./summaries.js";
import type { System } from "./system/system.js";
import { type Credential, READER_ACTIONS } from "./system/tokens.js";

/** A token without `manage`, whatever the user's device has. */
function readerToken(user: User): Credential {
  return { user, rooms: "*", actions: READER_ACTIONS };
}

export async function checkConversation(model: Model, system: System): Promise<void> {
  assertSubset(model.checked, system.moderator.accepted, "a text passes unchecked:");
  await Promise.all(USERS.map((user) => checkUser(model, system, user)));
  if (model.room?.access === "granted") await checkGrants(model, system);
}

async function checkUser(model: Model, system: System, user: User): Promise<void> {
  const isMember = model.hasAccess(user, false);
  const { body: room } = await system.send<{ meta?: { title: string } }>(readerToken(user), "GET", "");
  assertSame(room.meta?.title, isMember ? model.room!.title : undefined, `a room has the wrong description: ${user} reads`);
  await checkSummary(model, system, user, "operator");
  await checkBadges(model, system, user);
  await checkAccount(model, system, user);
  if (!isMember) return;
  await checkTotals(model, system, user);
  await checkUnreadReplies(model, system, user);
  await checkSeen(model, system, user);
}

async function checkAccount(model: Model, system: System, user: User): Promise<void> {
  const { blocked, locked_out, valid_from } = await system.people.account(user);
  const found = [blocked, locked_out, registrationsBefore(model, user, valid_from)];
  assertSame(found, [blockedBy(model, user), false, endedRegistrations(model, user)], `an account is wrong: that of ${user} has`);
}

async function checkBadges(model: Model, system: System, user: User): Promise<void> {
  const badge = badgeOf(model, user, newsOf(model, user, false));
  const own = await system.post<Badges>(readerToken(user), "/v1/unread", {});
  assertSame(own.body, { users: { [user]: badge } }, `a badge is wrong: ${user} reads`);
  const { body } = await system.post<Partial<Badges>>("operator", "/v1/unread", { users: USERS });
  assertSame(body.users?.[user], badge, `a badge is wrong: for ${user}, a backend reads`);
}

async function checkTotals(model: Model, system: System, user: User): Promise<void> {
  const { unread } = totalOf(newsOf(model, user, false));
  const list = await system.read<Commands["rooms"][1]>(readerToken(user), `/v1/rooms?consumer=read&prefix=${system.room}`);
  assertSame(list.body.rooms[0]?.unread, unread, `a total is wrong: the list of ${user} has`);
  const cursor = await system.send<{ unread: number }>(readerToken(user), "GET", "/cursors/read");
  assertSame(cursor.body.unread, unread, `a total is wrong: the cursor of ${user} has`);
}

async function checkUnreadReplies(model: Model, system: System, user: User): Promise<void> {
  const page = await system.send<Page>(user, "GET", "/messages?current=true&limit=1000&threads=true");
  for (const { text } of model.messages(user)) {
    const message = page.body.items.find(({ id }) => id === system.ids.get(text));
    assert(message, `a page with threads lacks a message: ${user} misses ${text}`);
    assertSame(message.unread_replies ?? 0, unreadReplies(model, user, text), `a thread miscounts: for ${text}, ${user} has`);
  }
}

async function checkSeen(model: Model, system: System, user: User): Promise<void> {
  // A cursor at 0 and a missing one say the same.
  const moved = (seen: Seen = {}) => Object.fromEntries(Object.entries(seen).filter(([, offset]) => offset > 0));
  const members = model.room!.hasReceipts ? [...model.room!.grants.keys()].filter((member) => !hasBlocked(model, user, member)) : [];
  const expected = moved(Object.fromEntries(members.map((member) => [member, model.cursor(member, "room")])));
  const args = encodeURIComponent(JSON.stringify({ seen: true }));
  const { body } = await system.send<{ value: Summary }>(readerToken(user), "GET", `${SUMMARY}?args=${args}`);
  assertSame(moved(body.value.seen), expected, `receipts are wrong: ${user} reads`);

  const { isOnline, status } = model.devices[user];
  const { isRoomOpen, room } = system.devices[user];
  if (!isOnline || status !== "live" || !isRoomOpen) return;
  await system.until(() => assertSame(moved(room.seen.getSnapshot()), expected, `receipts are wrong: ${user} sees`));
}

async function checkGrants(model: Model, system: System): Promise<void> {
  const { grants } = await system.request<Commands["grants"][1]>("GET", "/grants");
  const found = grants.map(({ user, actions, restricted_until }) => [user, actions.includes("manage"), restricted_until]);
  const { restrictions } = model.room!;
  const expected = model.members().map((user) => [user, model.managers().includes(user), restrictions.get(user as User)?.until]);
  assertSame(found, expected, "the list of grants is wrong: it has");
}
