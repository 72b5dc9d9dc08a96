/** A program against `@roomkeeper/client` of 89fa779. The nodes run the release's example apps. */
import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import type * as Sdk from "@roomkeeper/client";
import type { Client, ClientOptions, Json, Readable, Room, Storage } from "@roomkeeper/client";

export interface Setting {
  readonly sdk: typeof Sdk;
  /** `url` and `WebSocket`. */
  readonly options: ClientOptions & { readonly url: string };
  /** Makes the names of rooms and users unique. For `store` and `open` it is the release. */
  readonly key: string;
}

const pause = () => new Promise((resolve) => setTimeout(resolve, 20));

/** Waits until a part of a snapshot has this value. */
async function until<T>(readable: Readable<T>, part: (snapshot: T) => unknown, expected: unknown): Promise<void> {
  const stop = readable.subscribe(() => {});
  const deadline = Date.now() + 60_000;
  while (!isDeepStrictEqual(part(readable.getSnapshot()), expected) && Date.now() < deadline) await pause();
  deepEqual(part(readable.getSnapshot()), expected);
  stop();
}

const shows = (room: Room, ...expected: string[]) =>
  until(room, ({ messages }) => messages.map(({ data, state }) => `${String(data)} ${state}`), expected);

/** Leaves a cached room, a refused message and unsent ones in `storage`. */
export async function store({ sdk, options, key }: Setting, storage: Storage): Promise<void> {
  const ann = sdk.createClient({ ...options, user: "ann", storage });
  const bob = sdk.createClient({ ...options, user: "bob" });
  const seen = ann.room(`seen-${key}`);
  seen.subscribe(() => {});
  await seen.ask("mine");
  await bob.room(seen.name).ask("read");
  await shows(seen, "mine stored", "read stored");
  seen.markRead();
  await bob.room(seen.name).ask("unread");
  await shows(seen, "mine stored", "read stored", "unread stored");
  await rejects(ann.room("poll:device").ask("no vote"));
  ann.disconnect();
  seen.send("reply");
  ann.room(`unsent-${key}`).send("grüße");
  ann.room(`unsent-${key}`).sendAll([1, 2]);
  ann.room(`together-${key}`, { together: true }).send("together");
  await Promise.all([ann.close(), bob.close()]);
}

/** `storage` has what the release's {@link store} left. */
export async function open({ sdk, options, key }: Setting, storage: Storage): Promise<void> {
  const ann = sdk.createClient({ ...options, user: "ann", storage, connect: false });
  await until(ann.outbox, ({ messages }) => messages.map(({ room, data, state, error }) => [room, data, error?.code ?? state]), [
    ["poll:device", "no vote", "invalid"],
    [`seen-${key}`, "reply", "queued"],
    [`unsent-${key}`, "grüße", "queued"],
    [`unsent-${key}`, 1, "queued"],
    [`unsent-${key}`, 2, "queued"],
    [`together-${key}`, "together", "queued"],
  ]);
  const { messages, durable, error } = ann.outbox.getSnapshot();
  deepEqual([durable, error], [true, undefined]);
  const seen = ann.room(`seen-${key}`);
  await shows(seen, "mine stored", "read stored", "unread stored", "reply queued");
  await until(seen, ({ unread }) => unread, 1);
  // The room was on the release's cluster.
  ok(await ann.outbox.discard(messages[1]!.id));

  ann.connect();
  await ann.outbox.drained();
  const bob = sdk.createClient({ ...options, user: "bob" });
  const sent = messages.slice(2, 5).map(({ id, data }) => [id, data, "ann"]);
  await until(bob.room(`unsent-${key}`), (room) => room.messages.map(({ id, data, from }) => [id, data, from]), sent);
  await shows(bob.room(`together-${key}`), "together stored");
  await Promise.all([ann.close(), bob.close()]);
}

export async function run(setting: Setting): Promise<void> {
  const { sdk, options, key } = setting;
  const connect = (user: string) => sdk.createClient({ ...options, user: `${user}-${key}`, device: "laptop", storage: sdk.memoryStorage() });
  const [ann, bob] = [connect("ann"), connect("bob")];
  try {
    await until(ann.connection, ({ status, user }) => [status, user], ["online", `ann-${key}`]);
    await chat(ann, bob, key);
    await useApps(setting, ann, bob);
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
