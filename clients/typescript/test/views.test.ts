/** Views of a room's app, by real nodes. */
import { afterAll, beforeAll, expect, it } from "vitest";
import { WebSocket } from "ws";
import { createClient, memoryStorage } from "../src/index.js";
import type { Client, ClientOptions } from "../src/index.js";
import { newRoom } from "./support/data.js";
import { allReady, deploy, url } from "./support/nodes.js";

const clients: Client[] = [];
afterAll(() => Promise.all(clients.map((client) => client.close())));

function connect(user: string, options: ClientOptions = {}): Client {
  const client = createClient({ url: [url(1), url(2), url(3)], user, WebSocket, ...options });
  clients.push(client);
  return client;
}

beforeAll(async () => {
  await allReady();
  await deploy("poll");
  await deploy(
    "club",
    `import { app, refuse, table } from "roomkeeper:app";
    const members = table<boolean>("members");
    export default app({
      inputs: "private",
      on: { invite({ user }) { members.set(user, true); } },
      views: { page: (_, { from }) => members.get(from) ?? refuse("members only") },
    });`,
  );
});

it("a view shows each change, also after the client was away, and is watched while somebody subscribes", async () => {
  const name = `poll:${newRoom()}`;
  const ann = connect("ann");
  const result = ann.room(name).watch<Record<string, number>>("result");
  expect(ann.room(name).watch("result")).toBe(result);
  expect(result.getSnapshot()).toEqual({ status: "idle" });
  const stop = result.subscribe(() => {});
  await expect.poll(() => result.getSnapshot()).toEqual({ status: "live", value: {} });

  const vote = (user: string) => connect(user).room(name).ask({ type: "vote", choice: "soup" });
  await vote("bob");
  await expect.poll(() => result.getSnapshot()).toEqual({ status: "live", value: { soup: 1 } });

  ann.disconnect();
  expect(result.getSnapshot()).toEqual({ status: "stale", value: { soup: 1 } });
  await vote("joe");
  ann.connect();
  await expect.poll(() => result.getSnapshot()).toEqual({ status: "live", value: { soup: 2 } });
  stop();
  await expect.poll(() => result.getSnapshot().status).toBe("idle");
});

it("what the app does not show says why", async () => {
  const missing = connect("ann").room(`poll:${newRoom()}`).watch("nothing", { of: "all" });
  missing.subscribe(() => {});
  await expect.poll(() => missing.getSnapshot().status).toBe("failed");
  expect(missing.getSnapshot().error).toMatchObject({ code: "invalid", message: 'there is no view "nothing" here, only: result' });
});

it("a view that was refused at first is shown when the app allows it", async () => {
  const name = `club:${newRoom()}`;
  const page = connect("bob").room(name).watch("page");
  page.subscribe(() => {});
  await expect.poll(() => page.getSnapshot()).toMatchObject({ status: "failed", error: { code: "invalid" } });
  await connect("ann").room(name).ask({ type: "invite", user: "bob" });
  await expect.poll(() => page.getSnapshot()).toEqual({ status: "live", value: true });
});

it("private inputs are a gap and not unread, and the sender's device does not keep their content", async () => {
  const name = `club:${newRoom()}`;
  const storage = memoryStorage();
  const [ann, bob] = [connect("ann", { storage }), connect("bob")];
  for (const client of [ann, bob]) client.room(name).subscribe(() => {});
  for (const user of ["secret 1", "secret 2"]) await ann.room(name).ask({ type: "invite", user });
  const items = [{ kind: "gap", first: 1, last: 2, reason: "unreadable", private: true }];
  await expect.poll(() => bob.room(name).getSnapshot()).toMatchObject({ items, unread: 0 });
  await expect.poll(() => ann.room(name).getSnapshot()).toMatchObject({ items, unread: 0 });
  await ann.close();
  expect(JSON.stringify(await storage.read("", "\uffff"))).not.toContain("secret");
});
