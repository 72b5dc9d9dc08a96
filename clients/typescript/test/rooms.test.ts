/** What rooms show beside the messages that scenarios are about. */
import { afterAll, afterEach, expect, it } from "vitest";
import { WebSocket } from "ws";
import { createClient, memoryStorage } from "../src/index.js";
import type { Client, ClientOptions } from "../src/index.js";
import { newRoom, stored, until } from "./support/data.js";
import { allReady, createRoom, itemsOf, killNode, logOf, url } from "./support/nodes.js";

const clients: Client[] = [];
afterAll(() => Promise.all(clients.map((client) => client.close({ discard: true }))));
afterEach(allReady);

function connect(user: string, options: ClientOptions = {}): Client {
  const client = createClient({ url: [url(1), url(2), url(3)], user, WebSocket, ...options });
  clients.push(client);
  return client;
}

const numbers = (first: number, last: number) => Array.from({ length: last - first + 1 }, (_, n) => first + n);

async function filled(name: string, count: number): Promise<Client> {
  const writer = connect("writer");
  for (const n of numbers(1, count)) writer.room(name).send(n);
  await writer.outbox.drained();
  return writer;
}

it("pages are loaded from the end", async () => {
  const name = newRoom();
  await filled(name, 120);
  const room = connect("ann").room(name, { page: 50 });
  room.subscribe(() => {});
  await expect.poll(() => stored(room)).toEqual(numbers(71, 120));
  expect(room.getSnapshot()).toMatchObject({ status: "live", hasOlder: true });
  await room.loadOlder();
  expect(stored(room)).toEqual(numbers(21, 120));
  await room.loadOlder();
  expect(stored(room)).toEqual(numbers(1, 120));
  expect(room.getSnapshot().hasOlder).toBe(false);
});

it("messages that the room keeps no more are shown as a gap", async () => {
  const name = newRoom();
  await createRoom(name, 3);
  await filled(name, 10);
  const room = connect("ann").room(name);
  room.subscribe(() => {});
  await expect.poll(() => stored(room)).toEqual([8, 9, 10]);
  expect(room.getSnapshot().items[0]).toMatchObject({ kind: "gap", reason: "trimmed", first: 1, last: 7 });
  expect(room.getSnapshot().hasOlder).toBe(false);
});

it("an own message that was not delivered before a restart gets the server's time", async () => {
  const name = newRoom();
  await filled(name, 2);
  const second = (await itemsOf(name))[1]!;
  const storage = memoryStorage();
  const row = { offset: 2, id: second.id, from: "ann", time: 1, data: 2, acked: true };
  await storage.write([[`m/"ann"${name}/${"2".padStart(16, "0")}`, row]]);
  const room = connect("ann", { storage }).room(name);
  room.subscribe(() => {});
  await expect.poll(() => stored(room)).toEqual([1, 2]);
  expect(room.getSnapshot().messages[1]).toMatchObject({ time: second.time });
});

it("a long absence leaves a gap that can be loaded", async () => {
  const name = newRoom();
  const writer = await filled(name, 5);
  const ann = connect("ann");
  const room = ann.room(name, { page: 10 });
  room.subscribe(() => {});
  await expect.poll(() => stored(room)).toEqual(numbers(1, 5));
  ann.disconnect();
  for (const n of numbers(6, 1_100)) writer.room(name).send(n);
  await writer.outbox.drained();
  ann.connect();
  await expect.poll(() => room.getSnapshot().messages.at(-1)?.data).toBe(1_100);
  // The server may have sent some of them before the client decided to begin with the last page.
  const gaps = room.getSnapshot().items.filter((item) => item.kind === "gap");
  expect(gaps.every((gap) => gap.reason === "not-loaded" && gap.first > 5 && gap.last < 1_100)).toBe(true);
  while (room.getSnapshot().hasOlder) await room.loadOlder();
  expect(stored(room)).toEqual(numbers(1, 1_100));
});

it("messages that belong together are all stored or all refused, also after a restart", async () => {
  const name = newRoom();
  await filled(name, 1);
  const offline = { storage: memoryStorage(), connect: false };
  const before = connect("ann", offline);
  before.room(name, { together: true }).send("a");
  before.room(name).send("x".repeat(70_000));
  await before.close({ discard: true });

  const client = connect("ann", offline);
  const room = client.room(name, { together: true });
  room.send("b");
  const unsent = () => client.outbox.getSnapshot().messages;
  client.connect();
  for (let tries = 0; tries < 2; tries++) {
    await expect(client.outbox.drained()).rejects.toMatchObject({ code: "too_large" });
    expect(unsent().map(({ state, error }) => [state, error?.code])).toEqual(Array(3).fill(["refused", "too_large"]));
    expect(await logOf(name)).toEqual([1]);
    client.outbox.retry(unsent()[2]!.id);
  }
  await expect(client.outbox.drained()).rejects.toMatchObject({ code: "too_large" });
  expect(await client.outbox.discard(unsent()[1]!.id)).toBe(true);
  expect(unsent()).toEqual([]);

  client.disconnect();
  for (const data of ["c", "d"]) room.send(data);
  client.connect();
  await client.outbox.drained();
  expect(await logOf(name)).toEqual([1, "c", "d"]);
});

it("unread messages are counted for all devices of a user", async () => {
  const name = newRoom();
  const writer = await filled(name, 4);
  const [phone, laptop] = [connect("ann").room(name), connect("ann").room(name)];
  phone.subscribe(() => {});
  await expect.poll(() => phone.getSnapshot().unread).toBe(4);
  phone.markRead();
  expect(phone.getSnapshot().unread).toBe(0);
  writer.room(name).send(5);
  await expect.poll(() => phone.getSnapshot().unread).toBe(1);
  phone.send("mine", { unread: false });
  await expect.poll(() => stored(phone).length).toBe(6);
  expect(phone.getSnapshot().unread).toBe(1);
  laptop.subscribe(() => {});
  await expect.poll(() => laptop.getSnapshot()).toMatchObject({ status: "live", unread: 1 });
  const list = async () => (await clients.at(-1)!.rooms({ prefix: name })).rooms;
  await expect.poll(list).toMatchObject([{ name, messages: 6, unread: 1 }]);
});

it("who enters is seen by those who look, and looking is not entering", async () => {
  const name = newRoom();
  const [ann, bob] = [connect("ann"), connect("bob")];
  const seen = ann.room(name).presence;
  seen.subscribe(() => {});
  await expect.poll(() => seen.getSnapshot()).toMatchObject({ settled: true, count: 0, members: [] });
  const leave = bob.room(name).enter();
  await expect.poll(() => seen.getSnapshot().members.map((member) => member.user)).toEqual(["bob"]);
  leave();
  await expect.poll(() => seen.getSnapshot().members).toEqual([]);
});

it("signals reach others and are not stored", async () => {
  const name = newRoom();
  const [ann, bob] = [connect("ann"), connect("bob")];
  const heard: unknown[] = [];
  ann.room(name).onSignal((signal) => heard.push(signal));
  ann.room(name).subscribe(() => {});
  await expect.poll(() => ann.room(name).getSnapshot().status).toBe("live");
  await until(bob, "online");
  await bob.room(name).signal("typing");
  await expect.poll(() => heard).toMatchObject([{ from: "bob", data: "typing" }]);
  expect(await logOf(name)).toEqual([]);
});

it("new messages can be iterated over", async () => {
  const name = newRoom();
  const writer = await filled(name, 3);
  const room = connect("ann").room(name);
  const seen: unknown[] = [];
  const loop = (async () => {
    for await (const item of room.follow()) {
      seen.push(item.kind === "message" ? item.data : item);
      if (seen.length === 500) return;
    }
  })();
  await expect.poll(() => stored(room)).toEqual([1, 2, 3]);
  for (const n of numbers(4, 503)) writer.room(name).send(n);
  await loop;
  expect(seen).toEqual(numbers(4, 503));
});

it("held messages are stored when they are confirmed", async () => {
  const name = newRoom();
  const ann = connect("ann");
  await until(ann, "online");
  const room = ann.room(name);
  const [kept, dropped] = [await room.hold(["a", "b"], 60_000), await room.hold(["c"], 60_000)];
  await dropped.rollback();
  expect(await kept.confirm()).toEqual([1, 2]);
  expect(await kept.confirm()).toEqual([1, 2]);
  await expect(dropped.confirm()).rejects.toMatchObject({ code: "gone", retry: false });
  expect(await logOf(name)).toEqual(["a", "b"]);
});

it("messages that the application cannot read are gaps", async () => {
  const name = newRoom();
  await filled(name, 2);
  const parse = (data: unknown) => {
    if (data === 1) throw new Error("no");
    return String(data);
  };
  const room = connect("ann").room(name, { parse });
  room.subscribe(() => {});
  await expect.poll(() => room.getSnapshot().items).toMatchObject([{ kind: "gap", reason: "unreadable", first: 1 }, { data: "2" }]);
});

it("a client that was given one node goes on with another when that dies", async () => {
  const name = newRoom();
  const ann = connect("ann", { url: url(1) });
  ann.room(name).send("a");
  await ann.outbox.drained();
  killNode(url(1));
  ann.room(name).send("b");
  await ann.outbox.drained();
  expect(ann.connection.getSnapshot().url).not.toBe(url(1));
  expect(await logOf(name)).toEqual(["a", "b"]);
});

it("a message whose id the server may have forgotten is never sent again silently", async () => {
  const week = 7 * 24 * 60 * 60_000;
  const [trimmed, whole] = [newRoom(), newRoom()];
  await createRoom(trimmed, 3);
  await filled(trimmed, 10);
  await filled(whole, 10);
  const storage = memoryStorage();
  const groups = [trimmed, whole].map((room, at) => {
    const id = `0191d2c4-7a10-7000-8000-${crypto.randomUUID().slice(24, 35)}${at}`;
    return [`o/${id}`, { id, room, messages: [{ id, data: "old" }], written: Date.now() - week, tried: Date.now() - week }] as const;
  });
  await storage.write(groups);
  const ann = connect("ann", { storage });
  await until(ann, "online");
  await expect(ann.outbox.drained()).rejects.toMatchObject({ code: "timeout" });
  expect(ann.outbox.getSnapshot().messages).toMatchObject([{ room: trimmed, state: "uncertain" }]);
  expect(await logOf(whole)).toEqual([...numbers(1, 10), "old"]);
  ann.outbox.retry(ann.outbox.getSnapshot().messages[0]!.id);
  await ann.outbox.drained();
  await expect.poll(() => ann.outbox.getSnapshot().messages).toEqual([]);
});

it("a question is stored once, and null is the answer where no app gives one", async () => {
  const name = newRoom();
  const room = connect("ann").room(name);
  room.subscribe(() => {});
  await expect(room.ask("anybody here?")).resolves.toBeNull();
  await expect(room.ask("no?")).resolves.toBeNull();
  await expect.poll(() => stored(room)).toEqual(["anybody here?", "no?"]);
  expect(await logOf(name)).toEqual(["anybody here?", "no?"]);
});
