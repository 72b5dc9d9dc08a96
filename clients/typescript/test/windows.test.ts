/** Windows and summaries against real nodes. The model test adds grants, retention, erasures and restores. */
import { afterEach, beforeEach, expect, it } from "vitest";
import { WebSocket } from "ws";
import { type Client, createClient, type Readable, type RoomWindow, type WindowOptions } from "../src/index.js";
import { newRoom, stored } from "./support/data.js";
import { allReady, killOwner, url } from "./support/nodes.js";

const clients: Client[] = [];
beforeEach(allReady);
afterEach(() => Promise.all(clients.splice(0).map((client) => client.close())));

function connect(user: string): Client {
  const client = createClient({ url: [url(1), url(2), url(3)], user, WebSocket });
  clients.push(client);
  return client;
}

async function open<S extends Readable<{ status: string }>>(store: S, status = "live"): Promise<S> {
  store.subscribe(() => {});
  await expect.poll(() => store.getSnapshot().status).toBe(status);
  return store;
}

/** Ann has written the numbers below `count`. Bob loads three at a time. */
async function setUp(count: number) {
  const ann = connect("ann");
  const room = ann.room(newRoom());
  const ids = room.sendAll(Array.from({ length: count }, (_, n) => n));
  await ann.outbox.drained();
  return { room, ids, sent: ann.outbox.drained, theirs: connect("bob").room(room.name, { page: 3 }) };
}

const texts = (window: RoomWindow) => window.getSnapshot().messages.map(({ data }) => data);

it("a window opens around a message or a time, stays current, and grows to both ends", async () => {
  const { room, ids, sent, theirs } = await setUp(8);
  room.edit(ids[3]!, "three");
  await sent();
  const window = await open(theirs.window({ around: ids[3] }));
  expect(window.getSnapshot()).toMatchObject({ hasOlder: true, hasNewer: true });
  room.send(8);
  room.edit(ids[4]!, "four");
  await expect.poll(() => texts(window)).toEqual([2, "three", "four"]);
  await Promise.all([window.loadOlder(), window.loadNewer()]);
  await window.loadNewer();
  room.send(9);
  await expect.poll(() => texts(window)).toEqual([0, 1, 2, "three", "four", 5, 6, 7, 8, 9]);
  expect(window.getSnapshot()).toMatchObject({ hasOlder: false, hasNewer: false });

  expect(texts(await open(theirs.window({ time: 0 })))).toEqual([0, 1, 2]);
  const unknown = await open(theirs.window({ around: crypto.randomUUID() }), "failed");
  expect(unknown.getSnapshot().error?.code).toBe("not_found");
});

it("a window marks only what it shows as read", async () => {
  const { room, ids, sent, theirs } = await setUp(8);
  const readIn = async (options: WindowOptions) => {
    (await open(theirs.window(options))).markRead();
    return theirs.getSnapshot().read;
  };
  theirs.window({ around: ids[1] }).markRead();
  expect(theirs.getSnapshot().read).toBe(0);
  expect(await readIn({ around: ids[1] })).toBe(3);
  room.send("like", { ref: ids[0]!, unread: false });
  await sent();
  await expect.poll(() => readIn({})).toBe(9);

  room.send("reply", { ref: ids[0]! });
  room.send("elsewhere");
  room.send("later reply", { ref: ids[0]! });
  await sent();
  await expect.poll(() => theirs.getSnapshot().unread).toBe(3);
  expect(await readIn({ ref: ids[0] })).toBe(10);
});

it("a room opens with a page of messages, and a stream from its first word", async () => {
  const { room, ids, sent, theirs } = await setUp(4);
  const stream = room.stream("open");
  for (const word of "abcde") stream.append(word);
  for (const data of [1, 2, 3]) room.edit(ids[0]!, data);
  await sent();
  expect(stored(await open(theirs))).toEqual([2, 3, "open", ..."abcde"]);
  expect(theirs.getSnapshot().hasOlder).toBe(true);
});

it("a refused part does not take other messages with it", async () => {
  const { room, sent, theirs } = await setUp(1);
  const stream = room.stream("discarded");
  await clients[0]!.outbox.discard(stream.id);
  stream.append("orphan");
  room.send("plain");
  await expect(sent()).rejects.toMatchObject({ retry: false });
  expect(stored(await open(theirs))).toEqual([0, "plain"]);
});

it.each([
  ["kept all parts", [], { parts: ["Do ", "sign ", "it"], progress: "ended" }, []],
  ["lost a part", ["NOT "], { parts: ["Do "], progress: "streaming" }, ["gone", "gone"]],
])("a stream ends only if it is whole, after a restore that %s", async (_, lost, message, refusals) => {
  const { room, sent, theirs } = await setUp(1);
  const path = `${url(1).replace(/^ws/, "http")}/v1/rooms/${room.name}`;
  const stream = room.stream("answer");
  stream.append("Do ");
  await sent();
  const body = await (await fetch(`${path}/export`)).text();
  for (const part of lost) stream.append(part);
  await sent();
  // After a deletion, only the writer knows how long the stream was.
  expect((await fetch(path, { method: "DELETE" })).ok).toBe(true);
  expect((await fetch(`${path}/import`, { method: "POST", body })).ok).toBe(true);
  stream.append("sign ");
  stream.end("it");
  await Promise.allSettled([sent()]);
  expect(clients[0]!.outbox.getSnapshot().messages.map(({ error }) => error?.code)).toEqual(refusals);
  expect((await open(theirs.window())).getSnapshot().messages.at(-1)).toMatchObject(message);
});

it("two devices agree on unread messages that they have not loaded", async () => {
  const { room, ids, theirs } = await setUp(20);
  const other = await open(connect("bob").room(room.name, { page: 3 }));
  (await open(theirs)).markReadUpTo(5);
  room.redact(ids[10]!);
  for (const device of [theirs, other]) await expect.poll(device.getSnapshot).toMatchObject({ read: 5, unread: 14 });
  room.send("more");
  await expect.poll(() => other.getSnapshot().unread).toBe(15);
  expect(texts(await open(other.window({ unread: true })))).toEqual([4, 5, 6]);
});

it("a thread, its stream and the read position continue after the owner is killed", async () => {
  const { room, ids, sent, theirs } = await setUp(9);
  const ref = ids[0]!;
  const reply = room.send("reply", { ref });
  const stream = room.stream("answer", { ref });
  stream.append("a");
  await sent();
  const thread = await open(theirs.window({ ref }));
  expect(thread.getSnapshot().root).toMatchObject({ data: 0, replies: 2 });
  await killOwner(room.name);
  stream.end("b");
  room.redact(reply);
  (await open(connect("bob").room(room.name))).markReadUpTo(9);
  const messages = [{ parts: ["a", "b"], progress: "ended" }];
  await expect.poll(thread.getSnapshot).toMatchObject({ status: "live", root: { replies: 1 }, messages, unread: 1 });
  await allReady();
});
