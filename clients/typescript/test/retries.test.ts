/** What clients send to a cluster that is overloaded, slow or partly dead. The nodes and the clock are fake. */
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { type Client, type ClientOptions, createClient, type Room } from "../src/index.js";
import { type Command, FakeNode, type Reply } from "./support/fake-node.js";

const HOSTS = [1, 2, 3, 4, 5].map((node) => `127.0.0.1:${node}`);
const URLS = HOSTS.map((host) => `http://${host}`);
const BUSY: Reply = { error: { code: "rate_limited", message: "busy", retry: true, retry_after_ms: 1_000 } };
const NO_OWNER: Reply = { error: { code: "unavailable", message: "no owner", retry: true } };

let node: FakeNode;
const clients: Client[] = [];
const pass = (ms: number) => vi.advanceTimersByTimeAsync(ms);
const isLive = (room: Room) => room.getSnapshot().status === "live";

beforeEach(() => {
  vi.useFakeTimers();
  vi.spyOn(globalThis, "fetch").mockImplementation(
    async () => ({ json: async () => ({ nodes: URLS.map((url) => ({ url })) }) }) as Response,
  );
  node = new FakeNode();
  node.nameOf = () => "ann";
});

afterEach(async () => {
  for (const client of clients.splice(0)) await client.close({ discard: true });
  vi.useRealTimers();
  vi.restoreAllMocks();
});

function connect(options: ClientOptions = {}): Client {
  const client = createClient({ url: URLS, token: () => "token", WebSocket: node.WebSocket, ...options });
  clients.push(client);
  return client;
}

function join(client: Client, count: number, prefix = "room"): Room[] {
  const rooms = Array.from({ length: count }, (_, n) => client.room(`${prefix}${n}`));
  for (const room of rooms) room.subscribe(() => {});
  return rooms;
}

/** Refuses the first `count` matching commands, in addition to earlier rules. Returns the times of all that match. */
function refuse(matches: (command: Command) => unknown, reply: Reply, count = Number.POSITIVE_INFINITY): number[] {
  const times: number[] = [];
  const earlier = node.intercept;
  node.intercept = (command) => (matches(command) && times.push(Date.now()) <= count ? reply : earlier(command));
  return times;
}

function clientsByNode(): number[] {
  return URLS.map((url) => clients.filter((client) => client.connection.getSnapshot().url === url).length);
}

it.each([
  { source: "given", url: URLS },
  { source: "learned", url: URLS[0]! },
])("the clients of a dead node spread over the $source addresses", async ({ url }) => {
  for (let n = 0; n < 200; n++) connect({ url });
  await pass(100);
  expect(clientsByNode()).toEqual([200, 0, 0, 0, 0]);
  node.dead.add(HOSTS[0]!);
  await pass(8_000);
  expect(Math.min(...clientsByNode().slice(1))).toBeGreaterThan(15);
  expect(node.dials).toHaveLength(400);
});

it("clients with `spread` start at every address", async () => {
  for (let n = 0; n < 200; n++) connect({ spread: true });
  await pass(100);
  expect(Math.min(...clientsByNode())).toBeGreaterThan(10);
});

it("each round tries every address once", async () => {
  for (const host of HOSTS) node.dead.add(host);
  connect();
  await pass(120_000);
  expect(node.dials.slice(0, 5).sort()).toEqual(HOSTS);
  expect(node.dials.slice(5, 10).sort()).toEqual(HOSTS);
});

describe.each<{ use: string; command: string; start: (room: Room) => unknown }>([
  { use: "joins", command: "join", start: (room) => room.subscribe(() => {}) },
  { use: "watches", command: "watch", start: (room) => room.watch("result").subscribe(() => {}) },
  { use: "consumers", command: "join", start: (room) => room.consume("mailer")[Symbol.asyncIterator]().next() },
  { use: "sends", command: "publish", start: (room) => room.send("a") },
])("refused $use", ({ command, start }) => {
  it.each([
    { rooms: 20, cause: "overload", reply: BUSY, attempts: 1 },
    { rooms: 300, cause: "overload", reply: BUSY, attempts: 1 },
    { rooms: 300, cause: "an outage", reply: NO_OWNER, attempts: 2 },
  ])("of $rooms rooms back off together during $cause, and return together", async ({ rooms, reply, attempts }) => {
    const client = connect();
    await pass(100);
    const refused = refuse((sent) => command in sent, reply);
    for (let n = 0; n < rooms; n++) start(client.room(`room${n}`));
    await pass(20_000);
    expect(refused.length).toBeLessThan(attempts * rooms + 20);
    node.intercept = () => undefined;
    const accepted = refuse((sent) => command in sent, reply, 0);
    await pass(4_500);
    expect(accepted).toHaveLength(rooms);
  });
});

it("an ordinary failover costs every room one short pause", async () => {
  refuse((sent) => sent.join, NO_OWNER, 300);
  const rooms = join(connect(), 300);
  await pass(120);
  expect(rooms.every(isLive)).toBe(true);
});

it.each([1, 30])("%i rooms without an owner do not delay another room", async (count) => {
  const client = connect();
  refuse((sent) => sent.join?.room.startsWith("orphan"), NO_OWNER);
  join(client, count, "orphan");
  await pass(60_000);
  refuse((sent) => sent.join?.room === "room0", NO_OWNER, 2);
  const rooms = join(client, 1);
  await pass(320);
  expect(rooms.every(isLive)).toBe(true);
});

it("a room whose owner returns is found among many that have none", async () => {
  refuse((sent) => sent.join, NO_OWNER);
  const rooms = join(connect(), 300);
  await pass(10_000);
  node.intercept = (sent) => (sent.join && sent.join.room !== "room7" ? NO_OWNER : undefined);
  await pass(40_000);
  expect(isLive(rooms[7]!)).toBe(true);
});

it("refused joins do not delay a rate-limited send", async () => {
  const client = connect();
  refuse((sent) => sent.join, BUSY);
  refuse((sent) => sent.publish, BUSY, 1);
  join(client, 300);
  await pass(10_000);
  client.room("a").send("a");
  await pass(1_700);
  expect(node.log).toEqual(["ann: a"]);
});

it("rooms that were left do not use up the probes", async () => {
  const client = connect();
  refuse((sent) => sent.join, BUSY);
  const stops = Array.from({ length: 100 }, (_, n) => client.room(`left${n}`).subscribe(() => {}));
  await pass(10_000);
  const rooms = join(client, 10);
  for (const stop of stops) stop();
  await pass(3_000);
  node.intercept = () => undefined;
  await pass(4_500);
  expect(rooms.every(isLive)).toBe(true);
});

it.each([
  { command: "join", reply: BUSY },
  { command: "hello", reply: { ...BUSY, close: 4504 } },
])("the server's delay for $command is a minimum, with jitter", async ({ command, reply }) => {
  const times = refuse((sent) => command in sent, reply, 50);
  for (let n = 0; n < 50; n++) join(connect(), 1);
  await pass(2_000);
  expect(times[50]! - times[0]!).toBeGreaterThanOrEqual(1_000);
  expect(times[99]! - times[50]!).toBeGreaterThan(200);
});

it("a list is repeated after seconds", async () => {
  const client = connect();
  await pass(100);
  const times = refuse((sent) => sent.rooms, NO_OWNER, 3);
  const listed = client.rooms();
  await pass(11_000);
  expect(await listed).toEqual({ rooms: [] });
  expect(times[3]! - times[0]!).toBeGreaterThanOrEqual(7_000);
});

it("an old attempt is not repeated while the node refuses to show the history", async () => {
  const client = connect();
  refuse((sent) => sent.publish, NO_OWNER);
  client.room("a").send("a");
  await pass(1_000);
  client.disconnect();
  await pass(7 * 24 * 3_600_000);
  node.intercept = (sent) => sent.history && { ok: { items: [], next: 9 } };
  refuse((sent) => sent.history, BUSY, 1);
  client.connect();
  await pass(2_000);
  expect(client.outbox.getSnapshot().messages).toMatchObject([{ state: "uncertain" }]);
  expect(node.log).toEqual([]);
});

it("a slow cluster is dialled once more, and the timeout shrinks when it recovers", async () => {
  connect();
  await pass(100);
  node.replyMs = 12_000;
  await pass(120_000);
  expect(node.dials).toHaveLength(2);
  node.replyMs = 0;
  await pass(120_000);
  node.replyMs = 60_000;
  await pass(15_000);
  expect(node.dials).toHaveLength(3);
});

it("closing a client ends its retries", async () => {
  const client = connect();
  refuse((sent) => sent.join, NO_OWNER);
  join(client, 20);
  await pass(10_000);
  await client.close();
  await pass(10);
  expect(vi.getTimerCount()).toBe(0);
});
