/** Compares a user's summary and inbox with the model. docs/reading.md and docs/sdk-inbox.md name the fields. */
import type { RoomInfo } from "@roomkeeper/client";
import type { Summary } from "../../clients/typescript/src/wire/protocol.js";
import { assertSame } from "./assertions.js";
import type { Model } from "./model.js";
import { blockedBy, isBlockedInPair, unblockedMessages } from "./rules/people.js";
import { badgeOf, type Counts, countsOf, type News, newsOf } from "./rules/unread.js";
import type { User } from "./state.js";
import type { System } from "./system/system.js";
import { type Text, textsIn } from "./text.js";

export const SUMMARY = "/views/~cluster:summary";

type Field = keyof Counts | "meta" | "members" | "member_count" | "receipts" | "notify" | "restricted_until";
/** What a summary and a line of the inbox have in common. */
type Line = { [Name in Field]?: Readonly<Summary[Name]> | undefined } & { last: Text[] };

function expectedLine(model: Model, system: System, user: User, isExempt: boolean, news: News[]): Line {
  const { title, hasReceipts, settings, restrictions } = model.room!;
  const { level, mutedUntil } = settings.get(user) ?? {};
  const counts = countsOf(news);
  const newest = unblockedMessages(model, user, isExempt).findLast(({ isInThread }) => !isInThread);
  return {
    ...counts,
    threads: counts.threads.map((thread) => ({ ...thread, root: system.ids.get(thread.root)! })),
    last: newest ? [model.latest(newest.text)] : [],
    meta: title ? { title } : undefined,
    members: model.members(),
    member_count: model.members().length,
    receipts: hasReceipts || undefined,
    notify: { level, muted_until: mutedUntil },
    restricted_until: restrictions.get(user)?.until,
  };
}

function lineOf(info: RoomInfo): Line {
  return {
    ...info,
    thread_unread: info.threadUnread,
    thread_mentions: info.threadMentions,
    last: textsIn(info.last?.kind === "message" && info.last.data),
    members: info.firstMembers,
    member_count: info.memberCount,
    notify: { level: info.notify?.level, muted_until: info.notify?.mutedUntil },
    restricted_until: info.restrictedUntil,
  };
}

/** Gives the empty fields their defaults, and drops the times that have passed. */
function aspectsOf(line: Line, isExempt: boolean): Record<string, unknown> {
  const future = (time = 0) => (time > Date.now() ? time : 0);
  const threads = (line.threads ?? []).map(({ root, unread, mentions = 0, last }) => ({ root, unread, mentions, last }));
  return {
    count: line.unread,
    mentions: line.mentions ?? 0,
    replies: line.replies ?? 0,
    threads: [line.thread_unread ?? 0, line.thread_mentions ?? 0, threads],
    preview: line.last,
    description: [line.meta?.["title"], line.receipts],
    members: [line.members ?? [], line.member_count ?? 0],
    setting: [line.notify?.level ?? "default", future(line.notify?.muted_until)],
    // The docs leave open whether a token with `manage` is shown the restriction that it ignores.
    restriction: isExempt ? 0 : future(line.restricted_until),
  };
}

function compareLine(model: Model, system: System, user: User, isExempt: boolean, line: Line, name: string): void {
  const found = aspectsOf(line, isExempt);
  const expected = aspectsOf(expectedLine(model, system, user, isExempt, newsOf(model, user, isExempt)), isExempt);
  for (const aspect of Object.keys(expected)) assertSame(found[aspect], expected[aspect], `${name} has the wrong ${aspect}: ${user} has`);
}

/** The operator reads it as the user's grant shows it, whatever token the user's device has. */
export async function checkSummary(model: Model, system: System, user: User, reader: User | "operator" = user): Promise<void> {
  const isExempt = reader === user && model.devices[user].isExempt;
  const { body } = await system.send<{ value?: Summary }>(reader, "GET", reader === user ? SUMMARY : `${SUMMARY}?user=${user}`);
  const { value } = body;
  assertSame(value !== undefined, model.hasAccess(user, isExempt), `access to a summary is wrong: whether ${reader} gets ${user}'s is`);
  if (!value) return;
  assertSame(value.committed, model.cursor(user, "room"), `a cursor is wrong: that of ${user} is`);
  if (!isExempt && model.room!.access === "granted") {
    assertSame(
      value.actions?.includes("publish"),
      !isBlockedInPair(model, user),
      `a summary has the wrong actions: whether ${user} may publish is`,
    );
  }
  compareLine(model, system, user, isExempt, { ...value, last: textsIn(value.last?.data) }, "a summary");
}

/** The previous release's SDK counts a joined room's messages itself, and knows no blocks. */
export function countsBlockedSenders(model: Model, system: System, user: User): boolean {
  return system.devices[user].isReleased && blockedBy(model, user).length > 0;
}

export function checkInbox(model: Model, system: System, user: User): void {
  const { client, room } = system.devices[user];
  const { rooms, badge } = client.grantedRooms.getSnapshot();
  const names = rooms.map(({ name }) => name);
  assertSame(names, model.room?.grants.has(user) ? [system.room] : [], `an inbox has the wrong rooms: ${user} has`);
  if (countsBlockedSenders(model, system, user)) return;
  const news = newsOf(model, user);
  const { status, unread } = room.getSnapshot();
  if (status === "live") assertSame(unread, countsOf(news).unread, `a room has the wrong count: ${user} sees`);
  for (const info of rooms) compareLine(model, system, user, model.devices[user].isExempt, lineOf(info), "an inbox");
  assertSame(badge, badgeOf(model, user, news), `an inbox has the wrong badge: ${user} sees`);
}
