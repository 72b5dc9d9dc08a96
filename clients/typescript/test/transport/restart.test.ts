/** A rolling restart of real nodes fails no command, on any transport. */
import { expect, it, onTestFinished } from "vitest";
import { WebSocket } from "ws";
import { createClient, type Transport } from "../../src/index.js";
import { startNodes } from "../support/cluster.js";
import { killNode } from "../support/nodes.js";

const TRANSPORTS: readonly Transport[] = ["websocket", "sse", "poll"];

/** Grants and revokes without a pause, first at `urls[0]`, until some changes have succeeded at another node. */
async function changeGrants(urls: string[], transport: Transport, started: () => void): Promise<void> {
  const client = createClient({ url: urls, user: "ann", WebSocket, transports: [transport] });
  onTestFinished(() => client.close());
  const name = `${transport}:${new URL(urls[0]!).port}`;
  await client.createRoom(name, { access: "granted" });
  const room = client.room(name);
  expect(client.connection.getSnapshot().url).toBe(urls[0]);
  started();
  for (let elsewhere = 0; elsewhere < 3;) {
    await room.grant("bob");
    await room.revoke("bob");
    if (client.connection.getSnapshot().url !== urls[0]) elsewhere++;
  }
}

async function isReady(url: string): Promise<boolean> {
  return (await fetch(`${url}/readyz`)).ok;
}

it("grants and revocations succeed while each node restarts in turn", async () => {
  const nodes = await startNodes(3);
  onTestFinished(nodes.stop);
  const urls = [0, 10, 20].map((step) => `http://127.0.0.1:${nodes.port + step}`);
  for (const stopping of urls) {
    const order = [stopping, ...urls.filter((url) => url !== stopping)];
    let starting = TRANSPORTS.length;
    const started = () => {
      if (--starting === 0) killNode(stopping, nodes.log, "SIGTERM");
    };
    await Promise.all(TRANSPORTS.map((transport) => changeGrants(order, transport, started)));
    await expect.poll(() => isReady(stopping)).toBe(true);
  }
});
