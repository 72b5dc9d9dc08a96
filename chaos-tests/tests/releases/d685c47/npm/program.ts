/** A program that follows 0.7's manual of `@roomkeeper/client`. The node runs the release's example apps. */
import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import type * as Sdk from "@roomkeeper/client";
import type { Client, ClientOptions, Json, NamedFile, Readable, Room, Storage } from "@roomkeeper/client";

export interface Setting {
  readonly sdk: typeof Sdk;
  /** `url` and `WebSocket`. */
  readonly options: ClientOptions & { readonly url: string };
  /** Makes the names of rooms and users unique. For `store` it is the release. */
  readonly key: string;
}

const NUMBERS = [1, 2, 3];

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

const shows = (room: Room, ...expected: string[]) =>
  until(room, ({ messages }) => messages.map(({ data, state }) => `${String(data)} ${state}`), expected);

/** Leaves an outbox in which one message was rewritten by an edit, one was discarded, and one has a file. */
export async function store({ sdk, options, key }: Setting, storage: Storage): Promise<void> {
  const ann = sdk.createClient({ ...options, user: `ann-${key}`, storage });
  await until(ann.connection, ({ status }) => status, "online");
  ann.disconnect();
  const room = ann.room(`outbox-${key}`);
  const edited = room.send("draft");
  const discarded = room.send("discarded");
  for (const number of NUMBERS) room.send(number);
  room.edit(edited, "edited");
  ann.outbox.discard(discarded);
  room.send("with a file", { files: [note("order.txt")] });
  await until(ann.outbox, ({ durable }) => durable, true);
  await ann.close();
}

export async function run(setting: Setting): Promise<void> {
  const { sdk, options, key } = setting;
  const connect = (user: string) => sdk.createClient({ ...options, user: `${user}-${key}`, device: "laptop", storage: sdk.memoryStorage() });
  const [ann, bob] = [connect("ann"), connect("bob")];
  try {
    await until(ann.connection, ({ status, user }) => [status, user], ["online", `ann-${key}`]);
    await chat(ann, bob, key);
    await useApps(setting, ann, bob);
    await converse(setting);
  } finally {
    await Promise.all([ann.close(), bob.wipe()]);
  }
}

async function chat(ann: Client, bob: Client, key: string): Promise<void> {
  const name = `chat-${key}`;
  const mine = ann.room(name);
  mine.subscribe(() => {});
  mine.sendAll(["one", "two"]);
  mine.send("three");
  await ann.outbox.drained();

  const theirs = bob.room(name, { page: 2, parse: (data): Json => data });
  theirs.subscribe(() => {});
  await shows(theirs, "two stored", "three stored");
  await theirs.loadOlder();
  await shows(theirs, "one stored", "two stored", "three stored");
  theirs.markRead();
  await until(theirs, ({ status, unread, hasOlder }) => [status, unread, hasOlder], ["live", 0, false]);

  const leave = mine.enter();
  await until(theirs.presence, ({ members }) => members.map(({ user, device }) => [user, device]), [[`ann-${key}`, "laptop"]]);
  const signals: Json[] = [];
  theirs.onSignal(({ from, data }) => signals.push([from, data]));
  // A signal is lost while Bob joins again without presence.
  for (let sent = 0; signals.length === 0 && sent < 3_000; sent++) await mine.signal("typing").then(pause);
  deepEqual(signals[0], [`ann-${key}`, "typing"]);
  leave();

  await (await mine.hold(["dropped"], 600_000)).rollback();
  const next = theirs.follow().next();
  deepEqual(await (await mine.hold(["kept"], 600_000)).confirm(), [4]);
  const { value } = await next;
  deepEqual(value.kind === "message" && [value.data, value.offset, value.own], ["kept", 4, false]);

  ann.disconnect();
  mine.send("offline");
  await until(ann.outbox, ({ messages }) => messages.map(({ state }) => state), ["queued"]);
  ann.connect();
  await shows(theirs, "one stored", "two stored", "three stored", "kept stored", "offline stored");
  deepEqual((await bob.rooms({ prefix: name, limit: 1 })).rooms.map((room) => [room.name, room.messages]), [[name, 5]]);
  await ann.deleteRoom(name);
  await until(theirs, ({ status }) => status, "deleted");
}

async function useApps({ sdk, options, key }: Setting, ann: Client, bob: Client): Promise<void> {
  const vote = { type: "vote", choice: "soup" };
  equal(await ann.room(`poll:${key}`).ask(vote), 1);
  equal(await bob.room(`poll:${key}`).ask(vote), 2);
  await rejects(ann.room(`poll:${key}`).ask(vote), (error) => error instanceof sdk.RoomkeeperError && error.code === "invalid");
  await until(bob.room(`poll:${key}`).watch("result"), (view) => view, { status: "live", value: { soup: 2 } });

  const clock = ann.room(`clock:${key}`, { together: true });
  clock.send({ type: "start", entry: "work", at: 10 });
  clock.send({ type: "stop", entry: "work", at: 20 });
  await until(clock.watch("since", { day: 0 }), ({ value }) => value, [["work", { from: 10, to: 20 }]]);

  await bob.room(`user:bob-${key}`).ask({ type: "follow", whom: `ann-${key}` });
  await ann.room(`user:ann-${key}`).ask({ type: "tweet", text: "hello" });
  const feed = bob.room(`user:bob-${key}`).watch<[string, { text: string }][]>("feed");
  await until(feed, ({ value }) => value?.map(([, tweet]) => tweet.text), ["hello"]);

  const post = async (path: string, event: Json, headers = {}) => {
    const answer = await fetch(`${options.url}${path}`, { method: "POST", headers, body: JSON.stringify(event) });
    return (await answer.json()) as { answer: Json; token: string };
  };
  const { answer, token } = await post("/v1/sessions/shop", { type: "login", user: key });
  equal(answer, `hello, ${key}`);
  const session = { authorization: `Bearer ${token}` };
  deepEqual((await post("/v1/session", { type: "add", item: "tea", count: 2 }, session)).answer, { tea: 2 });
  await post("/v1/session", { type: "buy" }, session);
  const orders = ann.room("orders:today").watch<[string, { by: string; items: Json }][]>("newest");
  await until(orders, ({ value }) => value?.find(([, order]) => order.by === key)?.[1].items, [["tea", 2]]);
}

async function converse({ sdk, options, key }: Setting): Promise<void> {
  const name = `talk-${key}`;
  const member = `dan-${key}`;
  const cat = sdk.createClient({ ...options, user: `cat-${key}` });
  const dan = sdk.createClient({ ...options, user: member });
  try {
    for (const client of [cat, dan]) await until(client.connection, ({ status }) => status, "online");
    await cat.createRoom(name, { access: "granted", meta: { title: "Lunch" } });
    const room = cat.room(name);
    room.send("before the grant");
    await cat.outbox.drained();
    await room.grant(member, { unread: false });
    const question = room.send("soup today", { files: [note("menu.txt")] });
    await cat.outbox.drained();
    await until(dan.grantedRooms, ({ rooms: [line] }) => [line?.meta?.title, line?.unread], ["Lunch", 1]);

    dan.room(name).send("or salad", { ref: question, thread: true });
    await dan.outbox.drained();
    const { rooms } = await until(cat.grantedRooms, ({ rooms: [line] }) => line?.threadUnread, 1);
    const threads: readonly Sdk.UnreadThread[] = rooms[0]!.threads!;
    deepEqual(threads.map(({ root, unread, mentions }) => [root, unread, mentions]), [[question, 1, 0]]);

    await showFile(dan.room(name), question);
    equal(await cat.mayKeepLocation(note("menu.txt")), false);
  } finally {
    await Promise.all([cat.close(), dan.close()]);
  }
}

async function showFile(room: Room, message: string): Promise<void> {
  const find = ({ messages }: Sdk.RoomSnapshot) => messages.find(({ id }) => id === message)?.files?.[0];
  const file = find(await until(room, (snapshot) => find(snapshot)?.name, "menu.txt"))!;
  // Stands in for an `<img>`.
  const element: Sdk.FileElement = Object.assign(new EventTarget(), { src: "", currentSrc: "", removeAttribute: () => {} });
  const stop = room.showFile(file.id, element, { onError: (error) => ok(!error, error) });
  const deadline = Date.now() + 60_000;
  while (element.src === "" && Date.now() < deadline) await pause();
  equal(await (await fetch(element.src)).text(), "menu.txt");
  stop();
}
