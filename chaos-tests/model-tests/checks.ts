/** Compares the system with the model. A message names the broken rule before its colon; shrinking keeps that part the same. */

import assert from "node:assert/strict";
import type { Client } from "@roomkeeper/client";
import { assertSame, assertSubset } from "./assertions.js";
import { checkConversation } from "./conversation.js";
import { checkDescriptions, checkDisk, checkDownloads } from "./downloads.js";
import { checkSearches } from "./hits.js";
import { type Model, texts } from "./model.js";
import type { Run } from "./operations/operation.js";
import { checkFollowers, checkFreshReaders } from "./readers.js";
import { checkPages, checkWindows, mentionedIn } from "./reading.js";
import { keptMark, synchronise } from "./rules/devices.js";
import { type Entry, USERS, type User } from "./state.js";
import { checkInbox, checkSummary } from "./summaries.js";
import { stampOf } from "./system/receiver.js";
import type { System } from "./system/system.js";
import { fileContains, type Text, textsIn } from "./text.js";

function appTexts({ room }: Model): Text[] {
  return textsIn([room?.timers, room?.pinned]);
}

function onlineUsers(model: Model): User[] {
  return USERS.filter((user) => model.devices[user].isOnline);
}

/** Lets the model's clients follow a change, and notes what the real ones may receive on the way. */
export function advance({ model, system, pushes }: Run): void {
  synchronise(model, () => {
    allowVisibleTexts(model, system, onlineUsers(model));
    pushes.observe();
  });
}

/** Runs after each step. The node must be right as soon as the outboxes are empty; its clients get time to follow. */
export async function check(run: Run): Promise<void> {
  const { model, system, pushes } = run;
  const online = onlineUsers(model);
  advance(run);
  for (const user of online) await system.until(() => checkOutbox(system, user));
  await checkRoom(model, system);
  await system.until(async () => assertSame((await system.deletedLives()).length, model.trash.length, "the trash is wrong: it has"));
  // The stamps have shown which messages are direct answers.
  pushes.observe();
  for (const user of online) await returnKeptMark(run, user);
  await checkFreshReaders(model, system);
  const reads = USERS.flatMap((user) =>
    [checkReplies, checkPages, checkSummary, checkDownloads].map((checkPart) => checkPart(model, system, user)),
  );
  await Promise.all([...reads, checkSearches(model, system)]);
  for (const user of online) {
    for (const checkPart of [checkDevice, checkWindows, checkInbox]) await system.until(() => checkPart(model, system, user));
    const { received, allowed } = system.devices[user];
    assertSubset(received, allowed, `a socket leaks: ${user} received`);
  }
  await checkFollowers(model, system);
  await system.until(() => checkWebhook(model, system));
  await system.until(() => checkConsumer(model, system));
  if (!system.isConversation) return;
  await checkConversation(model, system);
  await pushes.check();
}

/** A device commits a kept read mark at some later join. The test does so at once, so that the cursor stays predictable. */
async function returnKeptMark({ model, system, pushes }: Run, user: User): Promise<void> {
  const kept = keptMark(model, user);
  const hasAccess = model.hasAccess(user);
  if (hasAccess && kept > model.cursor(user, "room")) {
    model.mark(user, "room", kept);
    pushes.observe();
    await system.markRead(user, "room", kept);
  }
  model.devices[user].position = hasAccess ? { offset: model.cursor(user, "room"), lineage: model.room!.lineage } : undefined;
}

function checkOnline(client: Client, name: string): void {
  const { status } = client.connection.getSnapshot();
  // This also cuts the backoff short after a restart.
  if (status !== "online" && status !== "connecting") client.connect();
  assertSame(status, "online", `a client does not connect: ${name} is`);
}

function checkOutbox(system: System, user: User): void {
  const { client } = system.devices[user];
  checkOnline(client, user);
  const waiting = client.outbox.getSnapshot().messages.filter(({ state }) => state === "queued" || state === "sending");
  assertSame(waiting, [], `an outbox is stuck: ${user} has`);
}

async function checkRoom(model: Model, system: System): Promise<void> {
  const status = await system.locate();
  if (!model.room) return assertSame(status, 404, "a recovery created the room: its status is");
  const log = await system.history();
  assertSame(model.withoutLingering(textsIn(log)), texts(model.retained()), "the log is wrong: it has");
  for (const entry of model.log) {
    const item = entry.stamp ? undefined : log.find(({ id }) => id === system.ids.get(entry.text));
    if (item) entry.stamp = stampOf(item);
  }
  const found = log.flatMap((item) => (item.mentions ? [[textsIn(item)[0], mentionedIn(item)]] : []));
  const expected = model.retained().flatMap(({ text, mentions }) => (mentions ? [[text, mentions]] : []));
  assertSame(found, expected, "the log's mentions are wrong: it has");
  checkDescriptions(model, system, log);
  if (!system.hasApp) return;
  const rows = await system.read("operator", `/v1/rooms/${system.room}/rows`);
  assertSame(rows.texts.sort(), appTexts(model).sort(), "the app's rows and timers are wrong: they have");
}

async function checkReplies(model: Model, system: System, user: User): Promise<void> {
  if (!model.room) return;
  const readable = model.visible(user).filter((entry) => !entry.isTrimmed);
  const history = await system.log(user);
  assertSame(history.status, model.hasAccess(user) ? 200 : 403, `access is wrong: ${user} gets`);
  const found = model.withoutLingering(history.texts, user);
  assertSubset(found, texts(readable), `a history leaks: ${user} reads`);
  assertSame(found, texts(readable), `a history is incomplete: ${user} reads`);
  const list = await system.read(user, "/v1/rooms?page=100&last=true");
  assertSame(list.status, 200, `a list is refused: ${user} gets`);
  assertSubset(model.withoutLingering(list.texts, user), texts(readable), `a list leaks: ${user} reads`);
}

function allowVisibleTexts(model: Model, system: System, users: User[]): void {
  for (const user of users) {
    const { allowed } = system.devices[user];
    for (const { text } of model.visible(user)) allowed.add(text);
    if (model.room?.pinned && model.hasAccess(user)) allowed.add(model.room.pinned);
  }
  for (const user of model.followers.keys()) {
    for (const { text } of model.visible(user, false)) system.followers.get(user)!.allowed.add(text);
  }
}

async function checkDevice(model: Model, system: System, user: User): Promise<void> {
  const device = system.devices[user];
  assertSubset(await device.stored(), storable(model, user), `a device stores too much: ${user} has`);
  if (!device.isRoomOpen) return;

  const expected = model.devices[user].status;
  const snapshot = device.room.getSnapshot();
  const status = snapshot.revoked ? "revoked" : snapshot.status;
  const allowed = {
    live: ["live"],
    revoked: ["revoked"],
    // A successor that excludes the user does not say that it is one.
    deleted: model.room && !model.hasAccess(user) ? ["deleted", "revoked"] : ["deleted"],
    detached: ["deleted", "revoked", ...(model.hasAccess(user) ? ["live"] : [])],
  }[expected];
  assert(allowed.includes(status), `a device is ${status} instead of ${expected}: ${user}, with the error ${snapshot.error}`);

  const visible = model.visible(user);
  assertSubset(device.shown(), texts(visible), `a device shows too much: ${user} sees`);
  if (status !== "live") return;

  if (snapshot.hasOlder || snapshot.items.some((item) => item.kind === "gap" && item.reason === "not-loaded"))
    await device.room.loadOlder();
  const shown = device.shown();
  const contentOf = ({ kind, text }: Entry) => (kind === "part" ? text : model.latest(text));
  const messages = visible.filter(({ kind }) => kind !== "edit");
  const contents = messages.filter((entry) => !entry.isTrimmed || shown.includes(contentOf(entry))).map(contentOf);
  assertSame(shown, contents, `a device shows a false history: ${user} sees`);
  if (system.hasApp && expected === "live") {
    assertSame(device.room.watch("pinned").getSnapshot().value, model.room?.pinned ?? null, `a view is wrong: ${user} sees`);
  }
}

/** What a device may keep: visible entries, and its refused writes. */
function storable(model: Model, user: User): Text[] {
  const refused = model.devices[user].refused.flatMap((write) => (write.kind === "redaction" ? [] : [write.text]));
  return [...texts(model.visible(user)), ...refused];
}

function checkWebhook(model: Model, { receiver }: System): void {
  assertSame(receiver.reusedPositions, [], "a life repeats: the webhook got different items at");
  assertSubset(texts(model.retained()), receiver.received.keys(), "the webhook misses a text:");
  const removed = model.log.filter((entry) => entry.isRemoved && receiver.received.has(entry.text));
  assertSubset(texts(removed), receiver.removed, "the webhook misses a removal:");
}

/** The consumer continues for as long as its room does, and then reports the deletion. */
function checkConsumer(model: Model, { worker }: System): void {
  if (!worker) return;
  checkOnline(worker.client, "the consumer");
  if (model.consumed === undefined) {
    assert(worker.error, "a consumer outlives its room");
  } else {
    assert(!worker.error, `a consumer ends: ${worker.error}`);
    // It may have passed these as gaps, and need not return to them if a restore brings them back.
    for (const entry of model.log) if (entry.isRemoved || entry.isTrimmed) worker.processed.add(entry.text);
    assertSubset(texts(model.retained()), worker.processed, "a consumer misses a text:");
  }
}

/** Passes once the nodes have scrubbed their files and the devices have compacted theirs. */
export function checkFiles(model: Model, system: System, written: Text[]): void {
  const trashed = [...texts(model.trashed()), ...textsIn(model.trash.map(({ timers, pinned }) => [timers, pinned]))];
  const kept = [...texts(model.log.filter((entry) => !entry.isRemoved)), ...appTexts(model), ...trashed];
  for (const node of system.cluster.nodes) {
    const files = node.files();
    const found = written.filter((text) => files.some((file) => fileContains(file, text)));
    // This also shows that the search works on the files' compression.
    assertSubset([...texts(model.retained()), ...appTexts(model)], found, `a node's files lack a text: ${node.url} lacks`);
    assertSubset(found, kept, `a node's files keep a text: ${node.url} has`);
    checkDisk(model, node.url, files);
  }
  for (const user of USERS) {
    if (!model.devices[user].isOnline) continue;

    assertSubset(system.devices[user].inFiles(), storable(model, user), `a device's files keep a text: ${user} has`);
  }
}
