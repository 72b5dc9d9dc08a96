/** The client behind proxies, with a paused clock. */
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { type Client, type ClientOptions, createClient, type Transport } from "../../src/index.js";
import { FakeProxy } from "../support/fake-proxy.js";

const URLS = ["http://127.0.0.1:1", "http://127.0.0.1:2"];
const clients: Client[] = [];
let proxy: FakeProxy;

beforeEach(() => {
  vi.useFakeTimers();
  proxy = new FakeProxy();
});
afterEach(async () => {
  await Promise.all([...clients.splice(0).map((client) => client.close({ discard: true })), pass(5_000)]);
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

const pass = (ms: number) => vi.advanceTimersByTimeAsync(ms);
const state = (client: Client) => client.connection.getSnapshot();
const requests = (start: string) => proxy.requests.filter(({ line }) => line.startsWith(start));

async function start(options: ClientOptions = {}): Promise<Client> {
  const client = createClient({ url: URLS, token: () => "token", ...options });
  clients.push(client);
  client.connection.subscribe(() => {});
  await pass(100);
  return client;
}

/** The globals of a page without Web Locks. It is both window and document. */
function stubPage() {
  const page = Object.assign(new EventTarget(), { visibilityState: "visible" });
  vi.stubGlobal("document", page);
  vi.stubGlobal("location", {});
  vi.stubGlobal("navigator", {});
  vi.stubGlobal("addEventListener", page.addEventListener.bind(page));
  vi.stubGlobal("removeEventListener", page.removeEventListener.bind(page));
  return page;
}

describe("the choice of a transport", () => {
  it.each<[FakeProxy["treats"], Transport, number]>([
    [{}, "websocket", 0],
    [{ websocket: "refused" }, "sse", 0],
    [{ websocket: "hangs" }, "sse", 3_000],
    [{ websocket: "silent" }, "sse", 3_000],
    [{ websocket: "refused", sse: "refused" }, "poll", 0],
    [{ websocket: "refused", sse: "silent" }, "poll", 3_000],
    [{ websocket: "hangs", sse: "hangs" }, "poll", 6_000],
  ])("behind %o is %s after %i ms, and is remembered", async (treats, transport, ms) => {
    proxy.treats = treats;
    const client = await start();
    await pass(ms);
    expect(state(client).transport).toBe(transport);
    client.disconnect();
    client.room("a").send("hi");
    client.connect();
    await pass(100);
    expect(proxy.node.log).toEqual(["ann: hi"]);
  });

  it("is only WebSocket with the program's own class, and SSE without any", async () => {
    proxy.treats = { websocket: "refused" };
    await start({ WebSocket });
    await pass(60_000);
    expect(new Set(proxy.attempts)).toEqual(new Set(["websocket"]));
    expect(state(await start({ WebSocket, transports: ["poll", "websocket"] })).transport).toBe("poll");
    vi.stubGlobal("WebSocket", undefined);
    expect(state(await start()).transport).toBe("sse");
  });

  it.each([[[]], [["polling"]], ["sse"]])("%j is a TypeError", (transports) => {
    expect(() => createClient({ url: URLS, transports: transports as never })).toThrow(/^transports: expected/);
  });

  it("is not changed by a node's refusal, or by a slow node", async () => {
    proxy.node.intercept = () => ({ error: { code: "unavailable", message: "full", retry: true }, close: 4301 });
    const client = await start();
    await pass(10_000);
    expect(new Set(proxy.attempts)).toEqual(new Set(["websocket"]));
    proxy.node.intercept = () => undefined;
    proxy.node.replyMs = 7_000;
    client.connect();
    await pass(7_100);
    expect(state(client).transport).toBe("websocket");
  });

  it("adds no time to leaving a silent node", async () => {
    proxy.hosts.set("127.0.0.1:1", "hangs");
    const client = await start();
    await pass(10_300);
    expect(state(client)).toMatchObject({ url: URLS[1], transport: "websocket" });
  });

  it("is WebSocket after an outage, whose first attempts try nothing else", async () => {
    const client = await start();
    proxy.treats = { websocket: "refused", sse: "refused", poll: "refused" };
    proxy.cut();
    await pass(60_000);
    expect(proxy.attempts.slice(1, 6)).toEqual(["websocket", "websocket", "websocket", "sse", "poll"]);
    proxy.treats = {};
    client.connect();
    await pass(100);
    expect(state(client).transport).toBe("websocket");
  });

  it("returns to WebSocket soon after a passing failure", async () => {
    proxy.treats = { websocket: "refused", sse: "refused" };
    const client = await start();
    proxy.treats = {};
    await pass(21_000);
    expect([state(client).transport, requests("DELETE").length]).toEqual(["websocket", 1]);
  });

  it("is probed rarely and without a reconnect, and soon after the network changes", async () => {
    const page = stubPage();
    proxy.treats = { websocket: "silent" };
    const client = await start();
    await pass(700_000);
    expect(proxy.attempts).toEqual(["websocket", "sse", ...Array(4).fill("websocket")]);
    proxy.treats = {};
    page.dispatchEvent(new Event("online"));
    await pass(21_000);
    expect(state(client).transport).toBe("websocket");
  });

  it.each([
    ["online", "online"],
    ["visibilitychange", "online"],
    // Each page gets this event while its first attempt runs.
    ["pageshow", "connecting"],
  ])("a handshake that hangs is, 2 s after the event %s, %s", async (event, status) => {
    const page = stubPage();
    proxy.treats = { websocket: "hangs" };
    const client = await start({ transports: ["websocket"] });
    proxy.treats = {};
    page.dispatchEvent(new Event(event));
    await pass(2_100);
    expect(state(client).status).toBe(status);
  });

  it.each([
    [1_000, 1],
    [60_000, 2],
  ])("a token callback that takes %i ms while the network changes has %i calls", async (ms, calls) => {
    const page = stubPage();
    const token = vi.fn(async () => "token").mockReturnValueOnce(new Promise((resolve) => setTimeout(resolve, ms, "token")));
    const client = await start({ token });
    page.dispatchEvent(new Event("online"));
    await pass(2_100);
    expect([state(client).status, token.mock.calls.length]).toEqual(["online", calls]);
  });

  it("returns to WebSocket on a node without the HTTP routes", async () => {
    proxy.treats = { websocket: "refused" };
    const client = await start();
    proxy.treats = { sse: "refused", poll: "refused" };
    proxy.cut();
    await pass(2_500);
    expect(state(client).transport).toBe("websocket");
  });

  it("is polling for ten minutes after three cut streams", async () => {
    proxy.treats = { websocket: "refused" };
    const client = await start();
    for (const expected of ["sse", "sse", "poll"]) {
      proxy.cut();
      await pass(30_000);
      expect(state(client).transport).toBe(expected);
    }
    await pass(550_000);
    expect(state(client).transport).toBe("poll");
    await pass(350_000);
    expect(state(client).transport).toBe("sse");
  });
});

describe.each(["sse", "poll"] as const)("a connection over %s", (transport) => {
  const transports = [transport];

  it.each<[string, () => Response, string, string]>([
    ["a login page", () => new Response("<html>"), "waiting", "status 200 (text/plain"],
    ["a proxy's 403", () => new Response("no", { status: 403 }), "waiting", "status 403"],
    [
      "a full node",
      () => Response.json({ error: { code: "unavailable", message: "full", retry: true } }, { status: 503 }),
      "waiting",
      "full",
    ],
    ["a refused site", () => Response.json({ error: { code: "forbidden", message: "origin" } }, { status: 403 }), "failed", "origin"],
  ])("reports %s", async (_, respond, status, message) => {
    proxy.intercept = respond;
    expect(state(await start({ transports }))).toMatchObject({ status, error: { message: expect.stringContaining(message) } });
  });

  it("is replaced after a failed send and after a missing frame", async () => {
    const client = await start({ transports });
    proxy.intercept = (line) => (line.includes("/send") && proxy.sessions.length === 1 ? new Response("", { status: 502 }) : undefined);
    client.room("a").send("hi");
    await pass(1_000);
    proxy.sessions[1]!.write("id: 99\ndata: {}\n\n");
    await pass(1_000);
    expect([proxy.sessions.length, proxy.node.log]).toEqual([3, ["ann: hi"]]);
  });

  it("sends one request at a time, and its queue before it closes", async () => {
    const client = await start({ transports });
    proxy.requests.length = 0;
    const slowly = () => new Promise<Response>((resolve) => setTimeout(resolve, 500, new Response(null, { status: 204 })));
    proxy.intercept = (line) => (line.includes("/send") ? slowly() : undefined);
    for (const room of ["a", "b", "c"]) {
      client.room(room).send("hi");
      await pass(100);
    }
    client.disconnect();
    await pass(500);
    expect([requests("POST /send").map(({ body }) => body.split("\n").length), requests("DELETE")]).toEqual([[1, 2], []]);
    await pass(500);
    expect(requests("DELETE")).toHaveLength(1);
  });

  it("closes with its page, and returns with it", async () => {
    const page = stubPage();
    const client = await start({ transports });
    page.dispatchEvent(new Event("pagehide"));
    expect(requests("DELETE")).toHaveLength(1);
    page.dispatchEvent(new Event("pageshow"));
    await pass(100);
    expect(state(client).status).toBe("online");
  });
});

describe("polls", () => {
  it.each<[string, () => Response]>([
    ["504", () => new Response("", { status: 504 })],
    ["an empty success", () => new Response("", { headers: { "Content-Type": "text/event-stream" } })],
  ])("adapt to a gateway that ends them with %s, and grow again later", async (_, respond) => {
    const dropped = new Set<number>();
    proxy.intercept = (line) => {
      const session = proxy.sessions.length - 1;
      if (!line.includes("/poll?")) return undefined;
      if (dropped.has(session)) return new Response("", { status: 410 });
      const waitMs = Number(/wait_ms=(\d+)/.exec(line)?.[1] ?? 20_000);
      if (waitMs < 3_000) return proxy.sessions[session]!.poll(waitMs);
      return new Promise((resolve) => setTimeout(() => resolve(dropped.add(session) && respond()), 3_000));
    };
    const client = await start({ transports: ["poll"] });
    await pass(600_000);
    expect([state(client).status, proxy.sessions.length]).toEqual(["online", 3]);
    expect(requests("POST /poll").at(-1)?.line).toMatch(/wait_ms=15\d\d$/);
    proxy.intercept = () => undefined;
    await pass(3_100_000);
    expect(requests("POST /poll").at(-1)?.line).not.toContain("wait_ms");
  });

  it("of a consumer follow the client's, and it probes for no other transport", async () => {
    proxy.treats = { websocket: "refused", sse: "refused" };
    proxy.intercept = (line) => {
      if (!line.includes("/poll?") || proxy.sessions.length > 2) return undefined;
      return new Promise((_, reject) => setTimeout(reject, 3_000, new Error("reset")));
    };
    const client = await start();
    // The client's own next probe is then more than a minute away.
    await pass(200_000);
    const attempts = proxy.attempts.length;
    const polls = requests("POST /poll").length;
    const consumer = client.room("a").consume("worker");
    const next = consumer[Symbol.asyncIterator]().next();
    await pass(30_000);
    consumer.close();
    await next;
    expect(proxy.attempts.slice(attempts)).toEqual(["poll"]);
    expect(requests("POST /poll").filter(({ line }, at) => at >= polls && !line.includes("wait_ms"))).toEqual([]);
  });

  it("stay long after a single failure", async () => {
    proxy.intercept = (line) =>
      line.includes("/poll?") && proxy.sessions.length === 1
        ? new Promise((_, reject) => setTimeout(reject, 3_000, new Error("reset")))
        : undefined;
    await start({ transports: ["poll"] });
    await pass(10_000);
    expect([proxy.sessions.length, requests("POST /poll").filter(({ line }) => line.includes("wait_ms"))]).toEqual([2, []]);
  });
});

it("a comment is answered with an empty send", async () => {
  await start({ transports: ["sse"] });
  proxy.sessions[0]!.write(":\n\n");
  await pass(10);
  expect(requests("POST /send").at(-1)?.body).toBe("");
});

it("a burst above the queue's bound is delivered on the same connection", async () => {
  const client = await start({ transports: ["sse"] });
  for (let n = 0; n < 120; n++) client.room(`room-${n}`).send("x".repeat(60_000));
  await pass(100);
  expect(proxy.node.log.length).toBeLessThan(120);
  await pass(10_000);
  expect([proxy.node.log.length, proxy.sessions.length]).toEqual([120, 1]);
});

it("four tabs stream, and the fifth polls without waiting until one closes", async () => {
  stubPage();
  const held = new Set<string>();
  async function request(name: string, _: object, hold: (lock: object | null) => unknown): Promise<unknown> {
    if (held.has(name)) return hold(null);
    held.add(name);
    await hold({});
    return held.delete(name);
  }
  vi.stubGlobal("navigator", { locks: { request } });
  for (let n = 0; n < 5; n++) await start({ transports: ["sse", "poll"] });
  await pass(60_000);
  expect(clients.map((client) => state(client).transport)).toEqual(["sse", "sse", "sse", "sse", "poll"]);
  expect(requests("POST /poll").filter(({ line }) => !line.includes("wait_ms=0"))).toEqual([]);
  expect(requests("POST /poll").length).toBeLessThan(120);
  clients[0]!.disconnect();
  await pass(2_100);
  expect(requests("POST /poll").at(-1)?.line).not.toContain("wait_ms=0");
});

it("without Web Locks, a hidden tab keeps no request open", async () => {
  const page = stubPage();
  const client = await start({ transports: ["sse", "poll"] });
  expect(state(client).transport).toBe("sse");
  page.visibilityState = "hidden";
  page.dispatchEvent(new Event("visibilitychange"));
  await pass(1_000);
  expect(requests("POST /poll").at(-1)?.line).toContain("wait_ms=0");
});
