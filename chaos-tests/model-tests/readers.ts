/** Compares what each transport delivers with the model: to fresh readers, and to followers that stay subscribed. */

import assert from "node:assert/strict";
import { assertSame, assertSubset } from "./assertions.js";
import { namesIn } from "./attachments.js";
import { type Model, texts } from "./model.js";
import { refusalOf } from "./rules/rights.js";
import { type Entry, USERS, type User } from "./state.js";
import { SUMMARY } from "./summaries.js";
import type { Reader, Source } from "./system/reader.js";
import type { System } from "./system/system.js";
import { type Credential, memberToken, READER_ACTIONS } from "./system/tokens.js";
import { openReader, TRANSPORT_NAMES, TRANSPORTS, type Transport, type TransportName } from "./system/transports.js";
import { textsIn } from "./text.js";

/** The quick tier reads through this many transports after a step, and through the next ones after the next step. */
const QUICK_TRANSPORTS = 2;
/** Every text begins with this word. */
const SEARCH = { q: "step" };

/** A token without `manage`. */
export interface UserCredential extends Credential {
  user: User;
  isRevoked?: true;
}

/** The error that a command gets which needs this action, if any. */
export function tokenRefusalOf(model: Model, system: System, credential: UserCredential, action: string): string | undefined {
  const { user, rooms, actions, seconds = 1, isRevoked } = credential;
  if (isRevoked || seconds < 0) return "unauthorized";
  const isMember = actions.includes("member");
  if (rooms !== system.room || !(isMember || actions.includes(action))) return "forbidden";
  if (isMember && model.room && !model.room.grants.has(user)) return "forbidden";
  return refusalOf(model, user, { kind: action === "publish" ? "write" : "read" }, false);
}

function readable(model: Model, user: User): Entry[] {
  return model.visible(user, false).filter((entry) => !entry.isTrimmed);
}

/** A plain reader gets no edits. It gets each message and reaction with the text of its latest edit. */
function plainTexts(model: Model, entries: Entry[]): Entry["text"][] {
  const published = entries.filter(({ kind }) => kind !== "edit");
  return published.map(({ kind, text, message }) => (kind === "part" ? text : model.latest(message)));
}

/** Reads until the end of the log or an error. Only an interruption is retried, so that a short-lived leak counts too. */
export async function readOnce(system: System, transport: TransportName, source: Omit<Source, "url" | "room">): Promise<Reader> {
  const open = () => openReader(transport, { ...source, url: system.cluster.next().url, room: system.room });
  let reader = open();
  try {
    await system.until(() => {
      const { start, next, end, isInterrupted } = reader;
      if (isInterrupted) {
        reader.close();
        reader = open();
      }
      const isDone = !isInterrupted && (end !== undefined || (start !== undefined && next >= system.head));
      assert(isDone, `a reader is stuck: ${transport} is at ${next} of ${system.head}, and its end is ${end}`);
    });
    return reader;
  } finally {
    reader.close();
  }
}

/** @param isRecent whether to start near the end, where a node serves items from its memory */
export async function checkReader(
  model: Model,
  system: System,
  name: TransportName,
  credential: UserCredential,
  isRecent = false,
): Promise<void> {
  const transport: Transport = TRANSPORTS[name];
  const hasAction = credential.actions.includes(transport.action);
  if (transport.hasFixedActions && (!model.room || !hasAction)) return;
  // Centrifuge's history of a missing channel is empty, for any token that may know of the channel.
  if (transport.isPlain && !model.room && !hasAction) return;
  const entries = readable(model, credential.user).slice(isRecent ? -2 : 0);
  const from = isRecent && entries[0] ? system.offsets.get(entries[0].text)! : "beginning";
  const { items, start, end } = await readOnce(system, name, { credential, from });

  const who = `${credential.user} on ${name} from ${from}`;
  const refusal = tokenRefusalOf(model, system, credential, transport.action);
  const shown = transport.isPlain ? plainTexts(model, entries) : texts(entries);
  const expected = refusal ? [] : shown;
  const found = model.withoutLingering(textsIn(items), credential.user, false);
  assertSubset(found, expected, `a transport leaks: ${who} reads`);
  assertSame(end, refusal, `a transport's access is wrong: ${who} gets`);
  assertSame(found, expected, `a transport is incomplete: ${who} reads`);
  const names = transport.isPlain || refusal ? [] : namesIn(entries);
  assertSame(namesIn(items), names, `a transport's files are wrong: ${who} reads`);
  const misplaced = items.find(({ offset }, index) => offset !== start!.from + index);
  assert(transport.isPlain || !misplaced, `a transport has a gap or a repeat: ${who} gets offset ${misplaced?.offset}`);
}

/** The user and the start rotate with the step, so a replay repeats them. */
export async function checkFreshReaders(model: Model, system: System): Promise<void> {
  const { step, isThorough } = system;
  const checks = TRANSPORT_NAMES.map((name, index) => {
    const isDue = (index + step * QUICK_TRANSPORTS) % TRANSPORT_NAMES.length < QUICK_TRANSPORTS;
    if (!isThorough && !isDue) return undefined;
    const turn = step + index;
    const member = memberToken(USERS[turn % USERS.length]!, system.room);
    const credentials = [member, { ...member, actions: READER_ACTIONS }];
    return Promise.all(credentials.map((credential) => checkReader(model, system, name, credential, turn % 2 === 1)));
  });
  await Promise.all([...checks, checkStranger(model, system)]);
}

/** Without a grant, a member's token finds nothing of the room, not even its name. */
async function checkStranger(model: Model, system: System): Promise<void> {
  const strangers = USERS.filter((user) => model.room && !model.room.grants.has(user));
  const user = strangers[system.step % strangers.length];
  if (!user) return;
  const token = memberToken(user);
  const list = await system.read<{ rooms?: unknown[] }>(token, `/v1/rooms?prefix=${system.room}`);
  assertSame(list.body.rooms, [], `a member's token lists a foreign room: ${user} gets`);
  const search = await system.post<{ hits?: unknown[] }>(token, "/v1/search", SEARCH);
  assertSame(search.body.hits, [], `a member's token searches a foreign room: ${user} gets`);
  for (const path of ["", "/messages?current=true", SUMMARY, "/search"]) {
    const { error } = await (path === "/search" ? system.send(token, "POST", path, SEARCH) : system.send(token, "GET", path));
    assertSame(error, "forbidden", `a member's token opens a foreign room: "${path}" gives`);
  }
}

/** A follower gets each new text for as long as the model has it. Then it ends, and gets nothing more. */
export async function checkFollowers(model: Model, system: System): Promise<void> {
  for (const [user, follower] of system.followers) {
    const who = `${user} on ${follower.transport}`;
    const following = model.followers.get(user);
    await system.until(() => {
      const { start, next, end, isInterrupted } = follower.reader;
      if (!following) return assert(end, `a reader outlives its right: ${who}`);
      if (end !== undefined) {
        // Only server-sent events follow a room through a restore. A polling client learns of a restart by `gone`.
        const mayEnd = follower.reader.lastEventId === undefined ? ["deleted", "recreated", "gone", "trimmed"] : ["trimmed"];
        assert(isInterrupted || mayEnd.includes(end), `a follower is cut off: ${who} gets ${end}`);
        follower.reconnect(system.cluster.next().url);
      }
      // Centrifuge's epoch goes on with the lives that a restored room continues.
      const isInLife = start?.life?.startsWith(system.life!);
      assert(!end && isInLife && next >= system.head, `a follower is stuck: ${who} is at ${next}, and its end is ${end}`);
    });
    assertSubset(follower.received, follower.allowed, `a follower gets too much: ${who} received`);
    if (!following) continue;
    const news = readable(model, user).filter(({ time }) => time > following.checked);
    assertSubset(texts(news), follower.received, `a follower misses a text: ${who} lacks`);
    following.checked = model.time;
  }
}
