/** Real Web Push: Firefox subscribes, and decrypts. Only the push service between it and the backend is ours. */
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { Backend, SigningKey } from "@roomkeeper/backend";
import { importJWK, jwtVerify } from "jose";
import { expect, onTestFinished, test } from "vitest";
import { type WebSocket, WebSocketServer } from "ws";

import { launchFirefox } from "../../../clients/typescript/test/support/launch.js";
import { killNode } from "../../../clients/typescript/test/support/nodes.js";
import { BACKEND, type Team } from "../../team-chat/app/model.js";
import { startChat } from "./start.js";

/** Throws unless the request is signed with the key that the browser subscribed with (RFC 8292). */
async function verifySender(authorization: string, key: string, audience: string): Promise<void> {
  const point = Buffer.from(key, "base64url");
  const [x, y] = [point.subarray(1, 33), point.subarray(33)].map((half) => half.toString("base64url"));
  const publicKey = await importJWK({ kty: "EC", crv: "P-256", x: x!, y: y! }, "ES256");
  await jwtVerify(/^vapid t=([^,]+)/.exec(authorization)![1]!, publicKey, { audience });
}

/** Speaks RFC 8030 to the backend, and the protocol of Mozilla's service to Firefox. */
async function startService() {
  const channels = new Map<string, { browser: WebSocket; key: string }>();
  const state = { isConnected: false, isDown: false, refused: 0, channels };
  const server = createServer(async (request, response) => {
    const channelID = request.url!.slice(1);
    const data = (await buffer(request)).toString("base64url");
    const channel = channels.get(channelID);
    if (!channel) return void response.writeHead(410).end();
    await verifySender(request.headers.authorization!, channel.key, origin);
    if (state.isDown) {
      state.refused++;
      return void response.writeHead(503).end();
    }
    const headers = { encoding: request.headers["content-encoding"] };
    channel.browser.send(JSON.stringify({ messageType: "notification", channelID, version: randomUUID(), data, headers }));
    response.writeHead(201).end();
  });
  new WebSocketServer({ server }).on("connection", (browser) => {
    browser.on("message", (frame) => {
      const { messageType, channelID, key } = JSON.parse(String(frame));
      const answer = (fields: object) => browser.send(JSON.stringify({ messageType, channelID, status: 200, ...fields }));
      if (messageType === "hello") {
        answer({ uaid: "a".repeat(32), use_webpush: true });
        state.isConnected = true;
      } else if (messageType === "register") {
        channels.set(channelID, { browser, key });
        answer({ pushEndpoint: `${origin}/${channelID}` });
      } else if (messageType === "unregister") {
        channels.delete(channelID);
        answer({});
      }
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { origin, state };
}

test("Firefox shows a push that waited through an outage, a killed backend and a killed owner", { timeout: 600_000 }, async () => {
  const { origin, state } = await startService();
  const chat = await startChat(3, { CHAT_NOTIFY_DELAY: "1s", CHAT_PUSH_SERVICES: origin });
  onTestFinished(chat.stop);
  const room = await chat.joinChannel("launch", "ann", "dan");
  const firefox = await launchFirefox({
    "dom.push.serverURL": origin.replace("http", "ws"),
    "dom.push.testing.allowInsecureServerURL": true,
    // Remote control turns the connection off.
    "dom.push.connection.enabled": true,
    "permissions.default.desktop-notification": 1,
    "dom.push.testing.ignorePermission": true,
    "alerts.useSystemBackend": false,
  });
  onTestFinished(() => firefox.close());
  const page = await firefox.newPage({ background: false });
  await page.goto(`${chat.origin}/?user=dan`);
  const bell = `document.querySelector("[aria-label='Notifications on this device']")`;
  const isOn = () => page.evaluate(`${bell}?.ariaPressed ?? ""`);
  await expect.poll(isOn).toBe("false");
  // Firefox drops a subscription that it has asked for before this.
  await expect.poll(() => state.isConnected).toBe(true);
  await page.evaluate(`${bell}.click()`);
  await expect.poll(isOn).toBe("true");

  state.isDown = true;
  await chat.post("ann", room, "Soup at noon? 🍲");
  await expect.poll(() => state.refused).toBeGreaterThan(0);
  const { nodes }: Team = await (await fetch(`${chat.origin}/api/team`)).json();
  await chat.backend.stop("SIGKILL");
  const backend = new Backend({ url: nodes, user: BACKEND, key: SigningKey.fromFile(chat.key) });
  const { owner } = await backend.request<{ owner: number }>("GET", `/v1/rooms/~${BACKEND}:push-queue-1`);
  killNode(nodes[owner - 1]!, chat.log);
  // The backend's start asks the first node, which may be this one.
  await expect.poll(() => readFileSync(chat.log, "utf8")).toContain(`node ${owner} started again`);
  await expect.poll(() => fetch(`${nodes[0]}/readyz`)).toMatchObject({ ok: true });
  state.isDown = false;
  await chat.restartBackend();

  const shown = () =>
    page.evaluate(`navigator.serviceWorker.ready
      .then((registration) => registration.getNotifications())
      .then((all) => all.map(({ title, body }) => title + ": " + body).join())`);
  await expect.poll(shown, { timeout: 180_000, interval: 200 }).toBe("ann wrote in #launch: Soup at noon? 🍲");

  // Turning notifications off removes the shown one, and ends the subscription.
  await page.evaluate(`${bell}.click()`);
  await expect.poll(() => state.channels.size).toBe(0);
  expect(await shown()).toBe("");
});
