/** Clients that others wrote, while nodes die: Chromium's EventSource, and npm's `centrifuge` and `tus-js-client`. */
import { randomBytes, randomUUID } from "node:crypto";
import { Centrifuge } from "centrifuge";
import { Centrifuge as ProtobufCentrifuge } from "centrifuge/build/protobuf";
import { Upload } from "tus-js-client";
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { WebSocket } from "ws";
import { type Client, createClient } from "../src/index.js";
import { Pages } from "./support/browser.js";
import { newRoom, until } from "./support/data.js";
import { startNginx } from "./support/nginx.js";
import { killNode } from "./support/nodes.js";
import { jwt, sign, startTokenNode, token } from "./support/tokens.js";

const BACKEND = sign(
  {
    sub: "backend",
    scopes: [{ rooms: "*", actions: ["create", "publish", "subscribe", "history", "presence", "manage", "delete"] }],
    // So that its publishes create open rooms.
    cluster_role: "viewer",
  },
  3_600,
);

let nodes: Awaited<ReturnType<typeof startTokenNode>>;
let backend: Client;

beforeAll(async () => {
  nodes = await startTokenNode(3, {
    ROOMKEEPER_CENTRIFUGE_ENABLED: "true",
    ROOMKEEPER_CENTRIFUGE_KEY: "main",
    ROOMKEEPER_CENTRIFUGE_SUBSCRIBER_ACTIONS: "publish",
  });
  backend = createClient({ url: nodes.urls, token: () => BACKEND, WebSocket });
});
beforeEach(allReady);
afterAll(async () => {
  await backend.close();
  await nodes.stop();
});

const numbers = (count: number) => Array.from({ length: count }, (_, n) => n);

async function allReady(): Promise<void> {
  for (const url of nodes.urls) await expect.poll(async () => (await fetch(`${url}/readyz`)).status).toBe(200);
  await until(backend, "online");
}

async function publish(room: string, data: number): Promise<void> {
  backend.room(room).send(data);
  await backend.outbox.drained();
}

async function ownerOf(room: string): Promise<string> {
  const response = await fetch(`${nodes.url}/v1/rooms/${room}`, { headers: { Authorization: `Bearer ${BACKEND}` } });
  return nodes.urls[(await response.json()).owner - 1]!;
}

it.each(["the owner", "another node"])("tus-js-client uploads through %s while the owner is killed", async (entry) => {
  const MIB = 2 ** 20;
  const room = newRoom();
  await publish(room, -1);
  const owner = await ownerOf(room);
  const node = entry === "the owner" ? owner : nodes.urls.find((url) => url !== owner)!;
  const headers = { Authorization: `Bearer ${token("ann")}` };
  const content = randomBytes(6 * MIB + 123);
  const file = { id: randomUUID(), name: "noise.bin", type: "application/octet-stream", size: content.length };

  let killedAt: number | undefined;
  const offsets: number[] = [];
  await new Promise((onSuccess, onError) => {
    new Upload(content, {
      endpoint: `${node}/v1/rooms/${room}/uploads`,
      headers,
      metadata: { id: file.id },
      chunkSize: MIB,
      retryDelays: Array(400).fill(250),
      onProgress(sent) {
        if (killedAt !== undefined || sent <= 2 * MIB) return;
        killedAt = sent;
        killNode(owner, nodes.log);
      },
      onAfterResponse(_request, response) {
        const offset = response.getHeader("Upload-Offset");
        if (offset && response.getStatus() < 300) offsets.push(Number(offset));
      },
      onSuccess,
      onError,
    }).start();
  });
  expect(killedAt).toBeLessThan(content.length);
  // No acknowledged byte was lost.
  expect(offsets).toEqual(offsets.toSorted((one, other) => one - other));

  await allReady();
  const body = JSON.stringify({ messages: [{ id: randomUUID(), data: {}, files: [file] }] });
  const request = { method: "POST", headers: { ...headers, "Content-Type": "application/json" }, body };
  const published = await fetch(`${node}/v1/rooms/${room}/messages`, request);
  expect(published.status, await published.text()).toBe(200);
  for (const url of nodes.urls) {
    const response = await fetch(`${url}/v1/rooms/${room}/files/${file.id}`, { headers, redirect: "error" });
    expect([response.status, content.equals(Buffer.from(await response.arrayBuffer()))], url).toEqual([200, true]);
  }
});

it("an EventSource with a ticket resumes when its node dies, and stops when the room is deleted", async () => {
  const room = newRoom();
  await publish(room, -1);
  const balancer = await startNginx(nodes.urls, "location /v1/ { proxy_pass http://nodes; add_header Upstream $upstream_addr; }");
  const pages = await Pages.open();
  onTestFinished(() => pages.close());
  const page = await (await pages.person()).newPage();
  let node = "";
  page.on("response", (response) => {
    if (response.url().includes("/events")) node = `http://${response.headers()["upstream"]?.split(", ").at(-1)}`;
  });
  await page.goto(`${balancer}/blank`);
  const reader = await page.evaluateHandle(
    async ([room, token]) => {
      const response = await fetch(`/v1/rooms/${room}/tickets`, { method: "POST", headers: { authorization: `Bearer ${token}` } });
      const source = new EventSource(`/v1/rooms/${room}/events?ticket=${(await response.json()).ticket}`);
      const seen: unknown[] = [];
      source.onmessage = ({ data }) => seen.push(JSON.parse(data).data);
      source.addEventListener("failure", ({ data }) => seen.push(JSON.parse(data).error.code));
      await new Promise((resolve) => source.addEventListener("ready", resolve));
      return { source, seen };
    },
    [room, token("ann")],
  );
  const seen = () => reader.evaluate(({ seen }) => seen);

  // The first node dies before any message has arrived.
  for (const count of [10, 20]) {
    killNode(node, nodes.log);
    for (let n = count - 10; n < count; n++) await publish(room, n);
    await expect.poll(seen).toEqual(numbers(count));
    await allReady();
  }
  await backend.deleteRoom(room);
  await expect.poll(() => reader.evaluate(({ source }) => source.readyState === EventSource.CLOSED)).toBe(true);
  expect(await seen()).toEqual([...numbers(20), "not_found"]);
});

describe.each(["JSON", "protobuf"])("centrifuge with %s", (format) => {
  const isJson = format === "JSON";

  /** Centrifugo's tokens have no `kid`, scopes or `exp`. */
  function subscribe(url: string, sub: string, channel: string, signedChannel = channel) {
    const Build = isJson ? Centrifuge : (ProtobufCentrifuge as unknown as typeof Centrifuge);
    const options = { websocket: WebSocket, token: jwt({}, { sub }), maxReconnectDelay: 1_000, timeout: 60_000 };
    const client = new Build(`${url.replace("http", "ws")}/connection/websocket`, options);
    onTestFinished(() => client.disconnect());
    const subscription = client.newSubscription(channel, { token: jwt({}, { sub, channel: signedChannel }), maxResubscribeDelay: 1_000 });
    const seen: unknown[] = [];
    subscription.on("publication", ({ data }) => seen.push(isJson ? data : JSON.parse(Buffer.from(data).toString())));
    subscription.on("unsubscribed", ({ code }) => seen.push(`unsubscribed ${code}`));
    subscription.subscribe();
    client.connect();
    return { subscription, seen };
  }

  it("gets every message once and in order while owners are killed", async () => {
    const room = newRoom();
    // One reader loses its node each time, and two lose only the owner.
    const readers = nodes.urls.map((url) => subscribe(url, "ann", room));
    await Promise.all(readers.map(({ subscription }) => subscription.ready()));
    for (const count of [40, 80, 120]) {
      const owner = await ownerOf(room);
      for (let n = count - 40; n < count; n++) {
        const published = publish(room, n);
        if (n === count - 30) killNode(owner, nodes.log);
        await published;
      }
      for (const { seen } of readers) await expect.poll(() => seen).toEqual(numbers(count));
      await allReady();
    }
  });

  it("needs both a token for the channel and a grant, and a revocation ends the subscription", async () => {
    const room = newRoom();
    await backend.createRoom(room, { access: "granted" });
    for (const user of ["ann", "bob"]) await backend.room(room).grant(user);
    const [ann, bob] = [subscribe(nodes.urls[1]!, "ann", room), subscribe(nodes.urls[2]!, "bob", room)];
    await Promise.all([ann.subscription.ready(), bob.subscription.ready()]);
    for (const { seen } of [subscribe(nodes.url, "carol", room), subscribe(nodes.url, "ann", room, "other")]) {
      await expect.poll(() => seen).toEqual(["unsubscribed 103"]);
    }
    await ann.subscription.publish(isJson ? 1 : Buffer.from("1"));
    await backend.room(room).revoke("bob");
    await publish(room, 2);
    await expect.poll(() => ann.seen).toEqual([1, 2]);
    await expect.poll(() => bob.seen).toEqual([1, "unsubscribed 103"]);
  });
});
