/** A cluster that asks for tokens. */
import { afterAll, beforeAll, expect, it } from "vitest";
import { WebSocket } from "ws";
import { createClient, memoryStorage, RoomkeeperError } from "../src/index.js";
import { newRoom, stored, until } from "./support/data.js";
import { SECRET, startTokenNode, token } from "./support/tokens.js";

let url: string;
let stop: () => Promise<void>;

beforeAll(async () => {
  ({ url, stop } = await startTokenNode());
});
afterAll(() => stop());

it("a token that is not a function is refused at once", () => {
  expect(() => createClient({ url, token: "text" as never })).toThrow(/token: expected a function/);
});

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

it("a backend's error page is waited out, and a line end behind the token is ignored", async () => {
  let body = "<html><body>502 Bad Gateway</body></html>";
  const client = createClient({ url, WebSocket, token: () => body });
  const states = new Set<string>();
  client.connection.subscribe(() => states.add(client.connection.getSnapshot().status));
  await expect.poll(() => client.connection.getSnapshot().error?.message).toContain("the token callback returned an HTML page");
  body = `${token("ann", 60)}\r\n`;
  await until(client, "online");
  expect(states).not.toContain("signed-out");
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
