/** Connections that go silent, slow links and planned closes, with a paused clock. */
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { type Client, type ClientOptions, createClient, type RoomkeeperError } from "../../src/index.js";
import { FakeProxy } from "../support/fake-proxy.js";

const URLS = [1, 2, 3].map((node) => `http://127.0.0.1:${node}`);
/** The longest interval between heartbeats, the limit of silence, and the pause before a redial. */
const FAILOVER_MS = 6_300 + 8_000 + 400;

let proxy: FakeProxy;
let client: Client;
let sockets: StandardSocket[];

/** Counts a frame in `bufferedAmount` until a later task, as browsers do and the package `ws` does not. */
class StandardSocket {
  onopen = () => {};
  onmessage = (_: { data: string }) => {};
  onclose = (_: { code: number; reason: string }) => {};
  bufferedAmount = 0;
  sends = true;
  receives = true;
  bytesPerTick = Number.POSITIVE_INFINITY;
  readonly #far: WebSocket;
  #sending = Promise.resolve();

  constructor(url: string) {
    sockets.push(this);
    this.#far = new proxy.node.WebSocket(url, []) as WebSocket;
    this.#far.onopen = () => this.onopen();
    this.#far.onmessage = (event) => this.receives && this.onmessage(event);
    this.#far.onclose = (event) => this.onclose(event);
  }

  send(text: string): void {
    this.bufferedAmount += text.length;
    this.#sending = this.#sending.then(async () => {
      for (let left = text.length; left > 0; left -= this.bytesPerTick) {
        await new Promise((resolve) => setTimeout(resolve, 10));
        this.bufferedAmount -= Math.min(left, this.bytesPerTick);
      }
      if (this.sends) this.#far.send(text);
    });
  }

  push(bytes: number): void {
    this.onmessage({ data: JSON.stringify({ signal: { room: "a", from: "bob", data: "x".repeat(bytes) } }) });
  }

  close(): void {}
}

beforeEach(() => {
  vi.useFakeTimers();
  proxy = new FakeProxy();
  sockets = [];
});
afterEach(async () => {
  await Promise.all([client.close({ discard: true }), pass(5_000)]);
  vi.unstubAllGlobals();
  vi.useRealTimers();
});

const pass = (ms: number) => vi.advanceTimersByTimeAsync(ms);
const state = () => client.connection.getSnapshot();
const socket = () => sockets.at(-1)!;
const dismiss = (reason = "the node stops") => socket().onclose({ code: 4301, reason });

async function start(options: ClientOptions = { WebSocket: StandardSocket }): Promise<void> {
  client = createClient({ url: URLS, token: () => "token", ...options });
  await pass(100);
}

describe("a WebSocket", () => {
  it.each(["sends", "receives"] as const)("that %s nothing is left in time, again and again", async (direction) => {
    await start();
    for (let round = 1; round <= 5; round++) {
      socket()[direction] = false;
      client.room("a").send(round);
      await pass(FAILOVER_MS);
      expect([sockets.length, client.outbox.getSnapshot().messages]).toEqual([round + 1, []]);
      await pass(6_400);
    }
  });

  it("that sends nothing is left although pushes arrive and the page keeps writing", async () => {
    await start();
    const first = socket();
    first.sends = false;
    setInterval(() => first.push(20), 500);
    setInterval(() => Promise.allSettled([client.room("a").signal("typing")]), 20);
    await pass(FAILOVER_MS + 200);
    expect(sockets).toHaveLength(2);
  });

  it("is kept while replies wait behind a download, and left when that stops", async () => {
    await start();
    socket().receives = false;
    const download = setInterval(() => socket().push(60_000), 5_000);
    await pass(120_000);
    expect(sockets).toHaveLength(1);
    clearInterval(download);
    await pass(8_400);
    expect(sockets).toHaveLength(2);
  });

  it("is kept during an upload at 3 kB/s, while more is queued", async () => {
    await start();
    socket().bytesPerTick = 30;
    for (const room of ["a", "b"]) {
      client.room(room).sendAll(Array<string>(5).fill("x".repeat(60_000)));
      await pass(20_000);
    }
    await pass(170_000);
    expect([sockets.length, proxy.node.log.length]).toEqual([1, 10]);
  });

  it("is left by a hidden tab, whose timers are all late", async () => {
    await start();
    const onTime = setTimeout;
    vi.stubGlobal("setTimeout", (call: () => void, ms = 0) => onTime(call, ms > 1_000 ? 60_000 : ms));
    socket().receives = false;
    await pass(130_000);
    expect(sockets).toHaveLength(2);
  });
});

it.each([["sse", "poll"] as const, ["poll"] as const])("frozen nodes are left in time over %s, which stays", async (...transports) => {
  await start({ transports });
  for (let round = 1; round <= 4; round++) {
    const { url } = state();
    proxy.intercept = (line) => (line.includes("/send") && proxy.sessions.length === round ? new Promise(() => {}) : undefined);
    client.room("a").send(round);
    await pass(FAILOVER_MS);
    expect([proxy.node.log.length, state().transport]).toEqual([round, transports[0]]);
    expect(state().url).not.toBe(url);
    await pass(6_400);
  }
});

it("a node that was silent is avoided for some minutes", async () => {
  await start();
  socket().receives = false;
  await pass(FAILOVER_MS);
  const visit = async () => {
    const urls = new Set<string | undefined>();
    for (let n = 0; n < 30; n++) {
      dismiss();
      await pass(6_000);
      urls.add(state().url);
    }
    return [...urls].sort();
  };
  expect(await visit()).toEqual(URLS.slice(1));
  await pass(120_000);
  expect(await visit()).toEqual(URLS);
});

it("the other nodes are learned although the first request for them fails", async () => {
  const listed = Response.json({ nodes: URLS.map((url) => ({ url })) });
  vi.stubGlobal("fetch", vi.fn().mockRejectedValueOnce(new Error("reset")).mockResolvedValue(listed));
  await start({ url: URLS[0]!, WebSocket: StandardSocket });
  await pass(7_000);
  dismiss();
  await pass(400);
  expect(URLS.slice(1)).toContain(state().url);
});

describe("a planned close", () => {
  it("is followed at once by a connection to another node", async () => {
    await start();
    for (let n = 0; n < 5; n++) {
      const { url } = state();
      dismiss();
      await pass(20);
      expect(state().status).toBe("online");
      expect(state().url).not.toBe(url);
    }
  });

  const ALL_ANSWERED = "the node stops [all_answered]";
  const signal = (data: string) =>
    client
      .room("a")
      .signal(data)
      .then(
        () => "sent",
        (error: RoomkeeperError) => error.code,
      );

  it.each([
    [ALL_ANSWERED, "sent"],
    ["this node does not reach the cluster", "client_offline"],
  ])("with the reason %s leaves calls %s", async (reason, outcome) => {
    await start();
    socket().sends = false;
    const unanswered = signal("before");
    dismiss(reason);
    const later = signal("after");
    await pass(100);
    expect(await Promise.all([unanswered, later])).toEqual([outcome, outcome]);
  });

  it("passes no call to another user", async () => {
    await start();
    socket().sends = false;
    const unanswered = signal("before");
    proxy.node.nameOf = () => "another";
    dismiss(ALL_ANSWERED);
    await pass(100);
    expect([state().user, await unanswered]).toEqual(["another", "client_offline"]);
  });

  it("holds calls only briefly if no node answers", async () => {
    await start();
    for (const url of URLS) proxy.node.dead.add(new URL(url).host);
    dismiss(ALL_ANSWERED);
    const held = signal("first");
    await pass(15_000);
    expect([await held, await signal("second")]).toEqual(["client_offline", "client_offline"]);
  });

  it("by every node leads to growing pauses", async () => {
    await start();
    client.connection.subscribe(() => state().status === "online" && dismiss());
    dismiss();
    await pass(60_000);
    expect(sockets.length).toBeGreaterThan(6);
    expect(sockets.length).toBeLessThan(30);
  });
});
