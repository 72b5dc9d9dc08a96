/** A cluster that asks for tokens. */
import { createHmac } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { WebSocket } from "ws";
import { createClient, memoryStorage, RoomkeeperError } from "../src/index.js";
import { startNodes } from "./support/cluster.js";
import { newRoom, stored, until } from "./support/data.js";

const SECRET = "0123456789abcdef0123456789abcdef";
let url: string;
let stop: () => Promise<void>;

beforeAll(async () => {
  const folder = mkdtempSync(join(tmpdir(), "roomkeeper-key-"));
  const key = join(folder, "key");
  writeFileSync(key, SECRET, { mode: 0o600 });
  const settings = { ROOMKEEPER_CLUSTER_SECRET: "f".repeat(64), ROOMKEEPER_AUTH_KEYS: `main HS256 file:${key}` };
  const nodes = await startNodes(1, settings);
  url = `http://127.0.0.1:${nodes.port}`;
  stop = async () => {
    await nodes.stop();
    rmSync(folder, { recursive: true });
  };
});
afterAll(() => stop());

/** What an application's backend does. */
function token(sub: string, seconds: number, secret = SECRET): string {
  const part = (value: object) => Buffer.from(JSON.stringify(value)).toString("base64url");
  const scopes = [{ rooms: "*", actions: ["create", "publish", "subscribe", "history", "presence"] }];
  const signed = `${part({ alg: "HS256", kid: "main" })}.${part({ sub, exp: Math.floor(Date.now() / 1000) + seconds, scopes })}`;
  return `${signed}.${createHmac("sha256", secret).update(signed).digest("base64url")}`;
}

it("a node accepts a renewed token on the same connection", async () => {
  /** When the node says that each token expires. */
  const expiries: number[] = [];
  /** Tells the client that its first token has expired, so that it renews it at once. */
  class Expiring extends WebSocket {
    override emit(event: string, ...args: unknown[]): boolean {
      if (event !== "message") return super.emit(event, ...args);
      const frame = JSON.parse(String(args[0])) as { ok?: { expires?: number } };
      if (frame.ok?.expires !== undefined && expiries.push(frame.ok.expires) === 1) frame.ok.expires = 0;
      return super.emit(event, Buffer.from(JSON.stringify(frame)), false);
    }
  }
  let asked = 0;
  const client = createClient({ url, WebSocket: Expiring, token: () => token("ann", 600 * ++asked) });
  const states: string[] = [];
  client.connection.subscribe(() => states.push(client.connection.getSnapshot().status));
  const room = client.room(newRoom());
  room.subscribe(() => {});
  await expect.poll(() => expiries.length).toBe(2);
  expect(expiries[1]! - expiries[0]!).toBeGreaterThanOrEqual(600_000);
  room.send("a");
  await expect.poll(() => stored(room)).toEqual(["a"]);
  expect(client.connection.getSnapshot().user).toBe("ann");
  expect(states).not.toContain("waiting");
  await client.close();
});

it("a refused token is a state, and messages wait for the next sign-in", async () => {
  let secret = "another secret that is long enough";
  const client = createClient({ url, WebSocket, token: () => token("ann", 60, secret) });
  await until(client, "signed-out");
  expect(client.connection.getSnapshot().error).toMatchObject({ code: "unauthorized", retry: false });
  const room = client.room(newRoom());
  room.subscribe(() => {});
  room.send("a");
  secret = SECRET;
  client.connect();
  await expect.poll(() => stored(room)).toEqual(["a"]);
  await client.close();
});

it("nobody signed in is a state; a token callback that fails is tried again", async () => {
  const nobody = createClient({ url, WebSocket, token: () => Promise.reject(RoomkeeperError.signedOut()) });
  await until(nobody, "signed-out");
  let tries = 0;
  const flaky = createClient({ url, WebSocket, token: () => (tries++ < 2 ? Promise.reject(new Error("no backend")) : token("ann", 60)) });
  await until(flaky, "online");
  await Promise.all([nobody.close(), flaky.close()]);
});

it("messages of another user are not sent in this one's name", async () => {
  let user = "ann";
  const client = createClient({ url, WebSocket, token: () => token(user, 60) });
  await until(client, "online");
  client.disconnect();
  client.room(newRoom()).send("secret");
  user = "bob";
  client.connect();
  await client.outbox.drained();
  expect(client.outbox.getSnapshot().messages).toMatchObject([{ state: "refused", from: "ann", error: { code: "forbidden" } }]);
  await client.close();
});

it("own messages are recognized offline, without a token", async () => {
  const name = newRoom();
  const storage = memoryStorage();
  const client = createClient({ url, WebSocket, storage, token: () => token("ann", 60) });
  client.room(name).subscribe(() => {});
  client.room(name).send("a");
  await expect.poll(() => client.room(name).getSnapshot().status).toBe("live");
  await expect.poll(() => stored(client.room(name))).toEqual(["a"]);
  await client.close();
  const later = createClient({ url, WebSocket, storage, connect: false });
  later.room(name).subscribe(() => {});
  await expect.poll(() => later.room(name).getSnapshot().messages).toMatchObject([{ data: "a", own: true }]);
  await later.close();
});
