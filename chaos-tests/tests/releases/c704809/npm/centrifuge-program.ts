/** A program that uses c704809 through npm's `centrifuge` and the HTTP API. Its node is new, and has the settings in centrifuge.json. */
import { deepEqual, equal, ok } from "node:assert/strict";
import { createHmac, randomUUID } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { Centrifuge, type SubscriptionOptions } from "centrifuge";
import { Centrifuge as ProtobufCentrifuge } from "centrifuge/build/protobuf";
import { WebSocket } from "ws";

const TOKEN_KEY = "not a secret: the key of the releases' test data";
const API_KEY = "not-a-secret-the-api-key-of-the-releases";
const LONG_MS = 60_000;

/** Signs a token as a backend of Centrifugo does: without `kid` and scopes. */
function sign(claims: object): string {
  const now = Math.floor(Date.now() / 1000);
  const parts = [{ alg: "HS256", typ: "JWT" }, { ...claims, iat: now, exp: now + 3600 }];
  const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return `${signed}.${createHmac("sha256", TOKEN_KEY).update(signed).digest("base64url")}`;
}

async function until(read: () => unknown, expected: unknown): Promise<void> {
  const deadline = Date.now() + LONG_MS;
  const attempt = async () => read();
  while (!isDeepStrictEqual(await attempt().catch(String), expected) && Date.now() < deadline) {
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  deepEqual(await read(), expected);
}

async function call(url: string, method: string, body: object): Promise<any> {
  const response = await fetch(`${url}/api/${method}`, { method: "POST", headers: { "X-API-Key": API_KEY }, body: JSON.stringify(body) });
  const answer: any = await response.json();
  ok(answer.result, JSON.stringify(answer));
  return answer.result;
}

export async function run(url: string): Promise<void> {
  await Promise.all([chat(url, "json"), chat(url, "protobuf")]);
}

async function chat(url: string, format: "json" | "protobuf"): Promise<void> {
  const encode = (value: unknown) => (format === "json" ? value : Buffer.from(JSON.stringify(value)));
  const decode = (data: any) => (format === "json" ? data : JSON.parse(Buffer.from(data).toString()));
  const Build = format === "json" ? Centrifuge : (ProtobufCentrifuge as unknown as typeof Centrifuge);
  const sub = `ann-${format}`;
  const client = new Build(`${url.replace("http", "ws")}/connection/websocket`, { websocket: WebSocket, token: sign({ sub }), timeout: LONG_MS });
  const personal: unknown[] = [];
  client.on("publication", ({ data }) => personal.push(decode(data)));

  function subscribe(channel: string, options: Partial<SubscriptionOptions> = {}) {
    const subscription = client.newSubscription(channel, options);
    const seen: any[] = [];
    subscription.on("publication", ({ data }) => seen.push(decode(data)));
    subscription.on("unsubscribed", ({ code }) => seen.push(`unsubscribed ${code}`));
    subscription.subscribe();
    return { subscription, seen };
  }

  try {
    client.connect();
    const channel = `chat-${format}`;
    const room = `notes-${format}`;
    const plain = subscribe(channel, { token: sign({ sub, channel }) });
    const items = subscribe(room, { token: sign({ sub, channel: room }), data: encode({ items: true }) });
    const news = subscribe(`public:${format}`);
    const refused = subscribe("private");
    for (const { subscription } of [plain, items, news]) await subscription.ready(LONG_MS);
    await until(() => refused.seen, ["unsubscribed 103"]);

    await call(url, "broadcast", { channels: [`public:${format}`, `#${sub}`], data: "for both" });
    await until(() => [news.seen, personal], [["for both"], ["for both"]]);

    const id = randomUUID();
    deepEqual(decode((await client.rpc("publish", encode({ room, messages: [{ id, data: "helo" }] }))).data).offsets, [1]);
    await client.rpc("edit", encode({ room, messages: [{ id: randomUUID(), ref: id, data: "hello" }] }));
    await until(() => items.seen.map((item) => (item.kind === "edit" ? [item.ref, item.content] : item.data)), ["helo", [id, "hello"]]);

    await plain.subscription.publish(encode("one"));
    await until(() => plain.seen, ["one"]);
    await until(async () => Object.values((await plain.subscription.presence()).clients).map(({ user }) => user), [sub]);
    equal((await call(url, "presence_stats", { channel })).num_users, 1);

    client.disconnect();
    const missed = { channel, data: "missed", idempotency_key: "once" };
    const { offset, epoch } = await call(url, "publish", missed);
    deepEqual([offset, (await call(url, "publish", missed)).offset], [2, 2]);
    client.connect();
    await until(() => plain.seen, ["one", "missed"]);

    const { publications } = await plain.subscription.history({ limit: 10 });
    deepEqual([publications.map(({ data }) => decode(data)), publications[0]?.info?.user], [["one", "missed"], sub]);
    equal((await call(url, "history", { channel, limit: 10, since: { offset: 1, epoch } })).publications[0].data, "missed");
  } finally {
    client.disconnect();
  }
}
