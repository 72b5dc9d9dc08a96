/** Callbacks, sockets and storages that misbehave: the client recovers, or says why it cannot. */
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import type { Client, ClientOptions, Storage } from "../src/index.js";
import { createClient, memoryStorage } from "../src/index.js";
import { FakeNode } from "./support/fake-node.js";
import { token } from "./support/tokens.js";

let node: FakeNode;
let client: Client;

beforeEach(() => {
  vi.useFakeTimers();
  vi.spyOn(globalThis, "fetch").mockRejectedValue(new Error("no list of nodes"));
  node = new FakeNode();
});
afterEach(async () => {
  await Promise.all([client.close({ discard: true }), pass(10_000)]);
  vi.useRealTimers();
  vi.restoreAllMocks();
  vi.unstubAllGlobals();
});

const pass = (ms: number) => vi.advanceTimersByTimeAsync(ms);
const fail = (error: unknown): never => {
  throw error;
};
const never = () => new Promise<never>(() => {});

/** Starts a client that sends one message. Returns its connection's states so far, as `status code: message`. */
function start(options: ClientOptions = {}): string[] {
  client = createClient({ url: "http://127.0.0.1:9", WebSocket: node.WebSocket, token: () => token("ann"), ...options });
  const states: string[] = [];
  client.connection.subscribe(() => {
    const { status, error } = client.connection.getSnapshot();
    states.push(error ? `${status} ${error.code}: ${error.message}` : status);
  });
  client.room("a").subscribe(() => {});
  client.room("a").send("hi");
  return states;
}

it.each<[string, () => unknown]>([
  ["returned an HTML page instead of a token", () => "<html>502</html>"],
  ["returned JSON instead of a token", () => '{"error":"down"}'],
  ["returned a text of 11 characters instead of a token", () => "Bad Gateway"],
  ["returned an empty string instead of a token", () => "\n"],
  ["returned undefined instead of a token", () => undefined],
  ["returned a value of type object instead of a token", () => ({ token: token("ann") })],
  ["failed: an unknown error", () => fail(Object.create(null))],
  ["has not answered within 10 s", never],
])("the client waits if the token callback %s", async (why, broken) => {
  let callback = broken;
  const states = start({ token: () => callback() as string });
  await pass(60_000);
  expect(new Set(states)).toEqual(new Set(["connecting", `waiting client_token: the token callback ${why}`]));
  callback = () => token("ann");
  await pass(31_000);
  expect(node.log).toEqual(["ann: hi"]);
});

it("a token callback that is always slower than the time limit still connects", async () => {
  start({ token: () => new Promise((resolve) => setTimeout(resolve, 25_000, token("ann"))) });
  await pass(26_000);
  expect(node.log).toEqual(["ann: hi"]);
});

it("a renewal that hangs or fails is repeated on the same connection", async () => {
  const answers = [() => token("ann"), never, () => fail(new Error("down")), () => token("ann")];
  const states = start({ token: () => answers.shift()!() });
  await pass(99_000);
  expect([answers, states.at(-1), states.filter((state) => state === "online").length]).toEqual([[], "online", 1]);
});

it.each([
  [3_000, false],
  [60_000, true],
])("a token that is refused for %i ms is accepted afterwards without a call of connect", async (ms, signsOut) => {
  node.intercept = () => ({ error: { code: "unauthorized", message: "not valid", retry: false }, close: 4500 });
  const states = start();
  await pass(ms);
  expect(states.filter((state) => state.startsWith("signed-out")).length).toBe(Number(signsOut));
  node.intercept = () => undefined;
  await pass(26_000);
  expect(node.log).toEqual(["ann: hi"]);
});

it("a user with too many connections waits for a free one", async () => {
  node.intercept = () => ({ error: { code: "rate_limited", message: "too many", retry: true }, close: 4504 });
  const states = start();
  await pass(1_000);
  expect(states).toContain("waiting rate_limited: too many");
  node.intercept = () => undefined;
  await pass(21_000);
  expect(node.log).toEqual(["ann: hi"]);
});

it("a room that a token did not allow is joined when a renewed one does", async () => {
  node.intercept = ({ join }) => join && { error: { code: "forbidden", message: "no", retry: false } };
  start();
  await pass(1_000);
  expect(client.room("a").getSnapshot().status).toBe("failed");
  node.intercept = () => undefined;
  await pass(90_000);
  expect(client.room("a").getSnapshot().status).toBe("live");
});

it("a socket that throws once when it is made, and once when it sends, is replaced", async () => {
  const errors = [new Error("no memory")];
  const sendErrors = [new Error("broken pipe")];
  node.intercept = ({ publish }) => (publish && sendErrors.length > 0 ? fail(sendErrors.pop()) : undefined);
  class Flaky extends node.WebSocket {
    constructor(url: string, protocols: string[]) {
      if (errors.length > 0) throw errors.pop();
      super(url, protocols);
    }
  }
  start({ WebSocket: Flaky });
  await pass(5_000);
  expect([sendErrors, node.log]).toEqual([[], ["ann: hi"]]);
});

it("without WebSocket or another transport, drained rejects and the console says what to install", async () => {
  vi.stubGlobal("WebSocket", undefined);
  const printed = vi.spyOn(console, "error").mockReturnValue();
  client = createClient({ url: "http://127.0.0.1:9", user: "ann", transports: ["websocket"] });
  client.room("a").send("hi");
  await expect(client.outbox.drained()).rejects.toMatchObject({ code: "client_protocol" });
  expect(printed.mock.calls).toEqual([[expect.stringContaining('install the package "ws"')]]);
});

it.each<[string, () => unknown]>([
  ["throws", () => fail(new Error("denied"))],
  ["hangs", never],
  ["reads nonsense", () => Promise.resolve("nonsense")],
])("a storage that %s is reported, and messages are sent", async (_, broken) => {
  const states = start({ storage: { ...memoryStorage(), read: broken, write: broken } as Storage });
  await pass(4_000);
  expect([node.log, states.at(-1), client.room("a").getSnapshot().status]).toEqual([["ann: hi"], "online", "live"]);
  expect(client.outbox.getSnapshot().error?.code).toBe("client_storage");
});

it("a storage that could not be read at first is read again", async () => {
  const disk = memoryStorage();
  const id = "0191d2c4-7a10-7a3e-9d51-1c1f6a0b7e11";
  await disk.write([[`o/${id}`, { id, room: "b", messages: [{ id, data: "left" }], written: 1, user: "ann" }]]);
  let isBroken = true;
  start({ storage: { ...disk, read: (...range) => (isBroken ? fail(new Error("busy")) : disk.read(...range)) } });
  await pass(1_000);
  isBroken = false;
  await pass(6_000);
  expect([node.log, client.outbox.getSnapshot().error]).toEqual([["ann: hi", "ann: left"], undefined]);
});
