/** Views of a room's app, by real nodes. */
import { afterAll, beforeAll, expect, it } from "vitest";
import { WebSocket } from "ws";
import { createClient } from "../src/index.js";
import type { Client } from "../src/index.js";
import { newRoom } from "./support/data.js";
import { allReady, deploy, url } from "./support/nodes.js";

const clients: Client[] = [];
afterAll(() => Promise.all(clients.map((client) => client.close())));

function connect(user: string): Client {
  const client = createClient({ url: [url(1), url(2), url(3)], user, WebSocket });
  clients.push(client);
  return client;
}

beforeAll(async () => {
  await allReady();
  await deploy("poll");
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
