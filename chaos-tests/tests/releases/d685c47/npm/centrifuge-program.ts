/** A program that uses what ef52f7c added for npm's `centrifuge`. Its node is new, and has the settings in centrifuge.json. */
import { deepEqual, ok } from "node:assert/strict";
import { createHmac } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { Centrifuge } from "centrifuge";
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

function connect(url: string, sub: string) {
  const client = new Centrifuge(`${url.replace("http", "ws")}/connection/websocket`, { websocket: WebSocket, token: sign({ sub }), timeout: LONG_MS });
  const seen: unknown[] = [];
  client.on("publication", ({ data }) => seen.push(data));
  client.on("unsubscribed", ({ channel }) => seen.push(`left ${channel}`));
  client.on("disconnected", ({ code }) => seen.push(code));
  client.connect();
  return { client, seen };
}

export async function run(url: string): Promise<void> {
  const ann = connect(url, "ann");
  const visitor = connect(url, "");
  try {
    const channel = "public:news";
    const refused = visitor.client.newSubscription(channel);
    refused.on("unsubscribed", ({ code }) => visitor.seen.push(code));
    refused.subscribe();
    await until(() => visitor.seen, [103]);

    await ann.client.ready(LONG_MS);
    await call(url, "subscribe", { user: "ann", channel });
    await call(url, "publish", { channel, data: "news" });
    await until(() => ann.seen, ["news"]);
    await call(url, "history_remove", { channel });
    deepEqual((await call(url, "history", { channel, limit: 10 })).publications ?? [], []);
    await call(url, "unsubscribe", { user: "ann", channel });
    await until(() => ann.seen, ["news", `left ${channel}`]);
    await call(url, "disconnect", { user: "ann" });
    await until(() => ann.seen.at(-1), 3503);
  } finally {
    ann.client.disconnect();
    visitor.client.disconnect();
  }
}
