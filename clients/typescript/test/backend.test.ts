/** A client that runs for months: what it forgets, how calls end when its connection fails, and its log. The clock is paused. */
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { describe, expect, it, vi } from "vitest";
import type { Client, LogEntry, Readable, Room } from "../src/index.js";
import { close, connect, disk, page, pass, server, shown, unsent } from "./support/fake-device.js";
import { Refusal } from "./support/fake-room.js";

setFlagsFromString("--expose-gc");
const gc: () => void = runInNewContext("gc");
const nextTask = setImmediate;

/** Lets unused rooms be left, collected and released. */
async function collect(): Promise<void> {
  await vi.advanceTimersByTimeAsync(5_000);
  for (let round = 0; round < 3; round++) {
    await new Promise((resolve) => nextTask(resolve));
    gc();
  }
  await pass();
}

async function visit(store: Readable<unknown>): Promise<void> {
  const stop = store.subscribe(() => {});
  await pass();
  stop();
}

const openOthers = (client: Client, count: number) => {
  for (let n = 0; n < count; n++) client.room(`other-${n}`);
};

describe("an unused room", () => {
  it("leaves memory and the storage after ten others, and causes no more requests", async () => {
    server.retainMs = 3_600_000;
    server.say("text");
    const client = connect();
    const room = new WeakRef(client.room("a"));
    await visit(client.room("a").window());
    openOthers(client, 9);
    await collect();
    expect(await disk()).toContain("text");
    openOthers(client, 10);
    await collect();
    expect(room.deref()).toBeUndefined();
    expect(await disk()).not.toContain("text");
    server.commands.length = 0;
    client.disconnect();
    client.connect();
    await vi.advanceTimersByTimeAsync(600_000);
    expect(new Set(server.commands)).toEqual(new Set(["hello", "heartbeat"]));
  });

  it("returns with its options, and is not created again", async () => {
    server.say(1);
    const client = connect({ recentRooms: 0 });
    await visit(client.room("a", { parse: String }));
    await collect();
    await visit(client.room("a"));
    expect(shown(client.room("a"))).toEqual(["1"]);
    await collect();
    server.replace(undefined);
    await visit(client.room("a"));
    expect([client.room("a").getSnapshot().status, server.current]).toEqual(["deleted", undefined]);
  });

  it("is forgotten wholly after 10,000 others", async () => {
    const client = connect();
    await visit(client.room("a"));
    openOthers(client, 10);
    await collect();
    expect(await disk()).toContain('"r/');
    openOthers(client, 10_000);
    await pass();
    expect(await disk()).not.toContain('"r/');
  });

  it.each<[string, (room: Room) => unknown]>([
    ["its handle", (room) => room],
    ["one of its functions", (room) => room.send],
    ["a window", (room) => room.window()],
    ["a view", (room) => room.watch("result")],
    ["only a listener", (room) => void room.subscribe(() => {})],
    ["only a view's listener", (room) => void room.watch("result").subscribe(() => {})],
    ["only an unsent read mark", (room) => room.markRead()],
  ])("stays as it is while the program has %s", async (_, keep) => {
    server.say("text");
    const client = connect({ recentRooms: 0 });
    await visit(client.room("a"));
    client.disconnect();
    const kept = [keep(client.room("a"))];
    const room = new WeakRef(client.room("a"));
    await collect();
    expect(client.room("a")).toBe(room.deref());
    expect([shown(client.room("a")), kept.length]).toEqual([["text"], 1]);
  });

  it("still sends its outbox", async () => {
    const client = connect({ recentRooms: 0, connect: false });
    client.room("a").send("text");
    await collect();
    client.connect();
    await pass();
    expect(server.items).toMatchObject([{ data: "text" }]);
  });
});

it("a room forgets its unused views after 1,000 others", async () => {
  server.respond = (command) => (command === "watch" ? { value: "text" } : undefined);
  const room = connect().room("a");
  const unused = new WeakRef(room.watch("profile", "unused"));
  const referenced = room.watch("profile", "referenced");
  const subscribed = new WeakRef(room.watch("profile", "subscribed"));
  subscribed.deref()!.subscribe(() => {});
  for (let n = 0; n < 1_000; n++) room.watch("profile", n);
  await collect();
  expect(unused.deref()).toBeUndefined();
  expect(room.watch("profile", "referenced")).toBe(referenced);
  expect(room.watch("profile", "subscribed")).toBe(subscribed.deref());
});

describe.each([
  ["failed", "forbidden", 4501],
  ["signed-out", "unauthorized", 4500],
])("when the connection is %s", (status, code, closeCode) => {
  it("calls reject and snapshots fail, until it is back", async () => {
    vi.spyOn(console, "error").mockImplementation(() => {});
    const { client, room } = await page();
    const stores = [room, room.window(), room.watch("result"), client.grantedRooms];
    for (const store of stores) store.subscribe(() => store.getSnapshot().status === "failed" && room.rejoin());
    server.intercept = (command) => {
      if (command === "publish") throw new Refusal("unavailable", "no owner", true);
    };
    const start = () => Promise.allSettled([room.ask("text"), client.outbox.drained(), room.follow().next()]);
    const before = start();
    await pass();
    server.broadcast({ id: 0, error: { code, message: "no", retry: false } });
    await pass();
    server.closeSockets(closeCode, "no");
    const after = start();
    await pass();
    expect(client.connection.getSnapshot().status).toBe(status);
    expect([...(await before), ...(await after)]).toMatchObject(Array(6).fill({ reason: { code } }));
    expect(stores.map((store) => store.getSnapshot())).toMatchObject(Array(4).fill({ status: "failed", error: { code } }));

    server.intercept = () => {};
    client.connect();
    await pass();
    expect([room.getSnapshot().status, shown(room), unsent(client)]).toEqual(["live", ["text", "text"], []]);
  });
});

it("closing the client ends a loop over a room", async () => {
  const { client, room } = await page({ connect: false });
  const next = room.follow().next();
  await close(client);
  expect((await next).done).toBe(true);
});

it("the log hook gets connections and failures, in place of the console", async () => {
  const entries: LogEntry[] = [];
  const complaints = vi.spyOn(console, "error");
  const { room } = await page({ log: (entry) => entries.push(entry) });
  server.intercept = (command) => {
    if (command === "publish") throw new Refusal("invalid");
  };
  room.send("text");
  await pass();
  server.closeSockets(1006, "");
  await pass();
  server.closeSockets(4502, "too old");
  await pass();
  expect(entries.map(({ level, message, room, error }) => [level, message, room, error?.code].filter(Boolean).join(", "))).toEqual([
    "info, the connection is connecting",
    "info, the connection is online",
    "debug, publish failed, a, invalid",
    "warn, a message is refused, a, invalid",
    "warn, the connection is waiting, client_offline",
    "info, the connection is connecting",
    "info, the connection is online",
    "error, the connection is failed, client_protocol",
  ]);
  expect(complaints).not.toHaveBeenCalled();
});

it("the log does not call a room recreated when the client only asks whether it exists", async () => {
  const entries: LogEntry[] = [];
  const room = connect({ log: (entry) => entries.push(entry) }).room("a");
  room.send("online");
  await pass();
  server.closeSockets(1006, "");
  await vi.advanceTimersByTimeAsync(0);
  const commands: string[] = [];
  server.intercept = (command) => void commands.push(command);
  room.send("offline");
  await pass();
  expect(commands).toEqual(expect.arrayContaining(["life", "publish"]));
  expect(entries.filter(({ level }) => level === "debug")).toEqual([]);
});

it("a delay of weeks is not taken for none", async () => {
  const WEEKS_MS = 30 * 86_400_000;
  const { client, room } = await page();
  const changed = vi.fn();
  room.window().subscribe(changed);
  server.add({ data: "answer", stream: "open", time: Date.now() + WEEKS_MS });
  await pass();
  changed.mockClear();
  await pass();
  expect(changed).not.toHaveBeenCalled();

  server.broadcast({ id: 0, error: { code: "rate_limited", message: "later", retry: true, retry_after_ms: WEEKS_MS } });
  await pass();
  server.closeSockets(4300, "");
  await pass();
  expect(client.connection.getSnapshot().status).toBe("waiting");
});

it("bad options are named", () => {
  expect(() => connect({ recentRooms: -1 })).toThrow(/^recentRooms:/);
  expect(() => connect({ log: console as never })).toThrow(/^log:/);
});
