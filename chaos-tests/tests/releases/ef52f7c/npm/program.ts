/** A program against what ef52f7c added to `@roomkeeper/client`. */
import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import type * as Sdk from "@roomkeeper/client";
import type { Client, ClientOptions, LogEntry, NamedFile, Readable, Room, RoomWindow, Storage } from "@roomkeeper/client";

export interface Setting {
  readonly sdk: typeof Sdk;
  /** `url` and `WebSocket`. */
  readonly options: ClientOptions & { readonly url: string };
  /** Makes the names of rooms and users unique. For `store` and `open` it is the release. */
  readonly key: string;
}

const YEAR_2100 = 4_102_444_800_000;
const BYTES = Uint8Array.from({ length: 1_000 }, (_, at) => at % 256);
/** The program's own entry in the storage. */
const EXPORT = "~export";

/** A text file that contains its name. */
const note = (name: string): NamedFile => ({ data: new Blob([name]), name, type: "text/plain" });
const pause = () => new Promise((resolve) => setTimeout(resolve, 20));

/** Waits until a part of a snapshot has this value, and returns the snapshot. */
async function until<T>(readable: Readable<T>, part: (snapshot: T) => unknown, expected: unknown): Promise<T> {
  const stop = readable.subscribe(() => {});
  const deadline = Date.now() + 60_000;
  while (!isDeepStrictEqual(part(readable.getSnapshot()), expected) && Date.now() < deadline) await pause();
  const snapshot = readable.getSnapshot();
  deepEqual(part(snapshot), expected);
  stop();
  return snapshot;
}

function describe({ data, files, mentions, thread }: Sdk.Message): string {
  const names = files?.map(({ name }) => name) ?? [];
  return [data, ...names, mentions?.users?.length && "@user", mentions?.all && "@all", thread && "thread"].filter(Boolean).join(" ");
}

/** It ignores the order, because other messages overtake those with files. */
const shows = (window: RoomWindow, ...expected: string[]) =>
  until(window, ({ messages }) => messages.filter(({ state }) => state === "stored").map(describe).sort(), expected.sort());

const lists = (client: Client, expected: unknown[]) =>
  until(client.grantedRooms, ({ rooms: [room] }) => [room?.meta?.["title"], room?.memberCount, room?.mentions, room?.notify?.level], expected);

async function request(url: string, init?: RequestInit): Promise<string> {
  const response = await fetch(url, init);
  const text = await response.text();
  ok(response.ok, text);
  return text;
}

async function checkFiles(room: Room, messages: readonly Sdk.Message[]): Promise<void> {
  for (const { id, name, size } of messages.flatMap(({ files }) => files ?? [])) {
    const blob = await room.download(id, { signal: AbortSignal.timeout(60_000) });
    equal(blob.size, size);
    deepEqual(new Uint8Array(await blob.arrayBuffer()), name === "bytes.bin" ? BYTES : new TextEncoder().encode(name));
  }
}

/**
 * Leaves Ann's inbox, her copy of a conversation, and her outbox. That has a refused message with a file, and queued files with an edit
 * and a reply, a mention and a thread's reply. Beside them is an export of the room.
 */
export async function store({ sdk, options, key }: Setting, storage: Storage): Promise<void> {
  const name = `pair-${key}`;
  const user = `ann-${key}`;
  const bob = sdk.createClient({ ...options, user: `bob-${key}` });
  await until(bob.connection, ({ status }) => status, "online");
  await bob.createRoom(name, { members: [user], meta: { title: "Lunch" }, receipts: true });
  const question = bob.room(name).send("question", { mentions: { users: [user] }, files: [note("menu.txt")] });
  await bob.outbox.drained();

  const ann = sdk.createClient({ ...options, user, storage });
  const room = ann.room(name);
  room.window().subscribe(() => {});
  await shows(room.window(), "question menu.txt @user");
  await until(room, ({ status }) => status, "live");
  await bob.room(name).restrict(user, YEAR_2100);
  room.send("refused", { files: [note("refused.txt")] });
  await until(ann.outbox, ({ messages }) => messages[0]?.state, "refused");
  await bob.room(name).restrict(user, 0);
  await bob.close();
  await room.notify({ level: "mentions" });
  await lists(ann, ["Lunch", 2, 1, "mentions"]);
  await storage.write([[EXPORT, await request(`${options.url}/v1/rooms/${name}/export?route=proxy`)]]);

  ann.disconnect();
  const order = room.send("draft", { files: [note("order.txt"), { data: BYTES, name: "bytes.bin" }] });
  room.edit(order, "order");
  room.send("postscript", { ref: order });
  room.send("everyone", { mentions: { all: true } });
  room.send("answer", { ref: question, thread: true, mentions: { users: [`bob-${key}`] } });
  await until(ann.outbox, ({ durable }) => durable, true);
  await ann.close();
}

/** `storage` has what the release's {@link store} left. */
export async function open({ sdk, options, key }: Setting, storage: Storage): Promise<void> {
  const name = `pair-${key}`;
  const [entry] = await storage.read(EXPORT, `${EXPORT}~`);
  await request(`${options.url}/v1/rooms/${name}/import?replace=true`, { method: "POST", body: String(entry?.[1]) });

  const ann = sdk.createClient({ ...options, user: `ann-${key}`, storage, connect: false });
  try {
    const room = ann.room(name);
    const states = ["refused", "queued", "queued", "queued", "queued"];
    const outbox = await until(ann.outbox, ({ messages }) => messages.filter(({ action }) => !action).map(({ state }) => state), states);
    deepEqual([outbox.durable, outbox.error], [true, undefined]);
    await checkFiles(room, outbox.messages);
    await lists(ann, ["Lunch", 2, 1, "mentions"]);
    const window = room.window();
    window.subscribe(() => {});
    await shows(window, "question menu.txt @user");

    ann.connect();
    const sent = ["question menu.txt @user", "order order.txt bytes.bin", "postscript", "everyone @all", "answer @user thread"];
    await shows(window, ...sent);
    ann.outbox.retry(outbox.messages[0]!.id);
    const { messages } = await shows(window, ...sent, "refused refused.txt");
    const bob = sdk.createClient({ ...options, user: `bob-${key}` });
    await checkFiles(bob.room(name), messages).finally(() => bob.close());
  } finally {
    await ann.close();
  }
}

export async function run({ sdk, options, key }: Setting): Promise<void> {
  const name = `talk-${key}`;
  const member = `dan-${key}`;
  const logged: LogEntry[] = [];
  const cat = sdk.createClient({ ...options, user: `cat-${key}`, recentRooms: 5, log: (entry) => logged.push(entry) });
  const dan = sdk.createClient({ ...options, user: member });
  try {
    for (const client of [cat, dan]) await until(client.connection, ({ status }) => status, "online");
    ok(logged.length > 0);
    cat.setBackground(false);
    for (const existed of [false, true]) {
      deepEqual(await cat.createRoom(name, { members: [{ user: member }], meta: { title: "Lunch" }, ifMissing: true }), { existed });
    }
    const room = cat.room(name);
    await room.describe({ meta: { title: "Soup" }, receipts: true });
    const question = room.send("soup today", { mentions: { users: [member] }, files: [note("menu.txt")], original: true });
    room.send("or salad", { ref: question, thread: true });
    room.send("+1", { ref: question, unread: false });
    await cat.outbox.drained();

    await readBadge(dan, name, member);
    await readThread(dan.room(name), question);
    await search(dan, name, question);
    dan.room(name).markReadUpTo(4);
    await until(room.seen, (seen) => seen[member], 4);

    const claimed = randomUUID();
    equal(await room.claim(claimed, "mine"), true);
    equal(await dan.room(name).claimStream(claimed, "no, mine"), undefined);
    await room.restrict(member, YEAR_2100);
    equal((await room.grants()).grants.find(({ user }) => user === member)?.restrictedUntil, YEAR_2100);
    await rejects(dan.room(name).ask("hello?"), { code: "forbidden" });
  } finally {
    await Promise.all([cat.close(), dan.close()]);
  }
}

async function readBadge(client: Client, name: string, user: string): Promise<void> {
  const badge: Sdk.Badge = { rooms: 1, messages: 1, mentions: 1 };
  await until(client.grantedRooms, (inbox) => inbox.badge, badge);
  let badges = await client.unread();
  while (badges.incomplete) badges = await client.unread([user], { prefix: name });
  deepEqual({ ...badges.users[user] }, badge);
  const muted: Sdk.NotifySetting = { level: "all", mutedUntil: YEAR_2100 };
  deepEqual(await client.room(name).notify(muted), muted);
  equal((await lists(client, ["Soup", 2, 1, "all"])).badge.rooms, 0);
}

async function readThread(room: Room, question: string): Promise<void> {
  const roots = room.window({ only: "roots" });
  roots.subscribe(() => {});
  await until(roots, ({ messages }) => messages[0]?.unreadReplies, 1);
  const { messages } = await until(roots, ({ messages }) => messages[0]?.reactionTotals, [{ data: "+1", users: 1, own: [] }]);
  await checkFiles(room, messages);
  equal(await request(await room.fileUrl(messages[0]!.files![0]!.id)), "menu.txt");

  const thread = room.window({ ref: question });
  thread.subscribe(() => {});
  await shows(thread, "or salad thread");
  thread.markRead();
  await until(roots, ({ messages }) => messages[0]?.unreadReplies, 0);
}

async function search(client: Client, name: string, question: string): Promise<void> {
  const found = ({ hits }: Sdk.SearchSnapshot) => hits.map(({ room, message }) => [room, message.id]);
  const { hits } = await until(client.search("soup", { prefix: name, granted: true, limit: 5 }), found, [[name, question]]);
  equal(hits[0]?.snippet[1], "soup");
  await until(client.room(name).search("", { has: "file" }), found, [[name, question]]);
}
