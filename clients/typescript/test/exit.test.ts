/** A closed client leaves no timer or socket that keeps Node.js running. */
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { expect, it, onTestFinished, vi } from "vitest";
import { WebSocketServer } from "ws";
import { createClient } from "../src/index.js";

it("holds no timer for subscribers that leave during or after the close", async () => {
  const client = createClient({ url: "http://127.0.0.1:1", user: "ann", connect: false });
  const room = client.room("a");
  const unsubscribes = [room.window(), room.watch("count")].map((store) => store.subscribe(() => {}));
  const set = vi.spyOn(globalThis, "setTimeout");
  const clear = vi.spyOn(globalThis, "clearTimeout");
  onTestFinished(() => void vi.restoreAllMocks());
  await client.close();
  for (const unsubscribe of unsubscribes) unsubscribe();
  const cleared = clear.mock.calls.flat();
  const timers: NodeJS.Timeout[] = set.mock.results.map(({ value }) => value);
  expect(timers.filter((timer) => timer.hasRef() && !cleared.includes(timer)).length).toBe(0);
});

it("holds no socket to a node that never answers the close", async () => {
  const sockets = () => process.getActiveResourcesInfo().filter((name) => name === "TCPSocketWrap").length;
  const node = new WebSocketServer({ host: "127.0.0.1", port: 0 });
  onTestFinished(() => node.close());
  await once(node, "listening");
  const before = sockets();
  const client = createClient({ url: `http://127.0.0.1:${(node.address() as AddressInfo).port}`, user: "ann", transports: ["websocket"] });
  const [connection, request] = await once(node, "connection");
  onTestFinished(() => connection.terminate());
  await once(connection, "message");
  request.socket.pause().unref();
  expect(sockets()).toBe(before + 1);
  await client.close();
  expect(sockets()).toBe(before);
});
