/** Expo, FCM and APNs: their libraries against mocks on loopback, which check the credentials. */
import { execFileSync } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { createServer, type Server } from "node:http";
import { createSecureServer, type Http2SecureServer } from "node:http2";
import type { AddressInfo } from "node:net";
import { json, text } from "node:stream/consumers";
import { jwtVerify } from "jose";
import { expect, onTestFinished, test, vi } from "vitest";

import type { Device, PushOptions } from "../../src/push/index.js";
import { load } from "../../src/push/providers/provider.js";
import { addressesOf, signIn, startSite, tagOf, useNode } from "./site.js";

useNode();

const JSON_TYPE = { "Content-Type": "application/json" };

async function listen(server: Server | Http2SecureServer): Promise<string> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Notifies a user with these devices, and then clears the notification. */
async function notifyAndClear(user: string, devices: Device[], options: Partial<PushOptions>) {
  const { push, createRoom, say, drained, errors } = await startSite(options);
  for (const device of devices) await push.register(user, device);
  const room = await createRoom(user);
  const event = await say(room, "Soup?", [user]);
  await push.enqueue(event);
  await drained();
  const kept = await addressesOf(user);
  for (const device of devices.slice(1)) await push.unregister(user, device);
  await signIn(user).request("POST", `/v1/rooms/${room}/cursors`, { consumer: "read", offset: event.offset });
  await push.enqueue({ ...event, type: "room.cleared" });
  await drained();
  const cleared = { type: "cleared", user, room, life: event.data.life, tag: tagOf(room), offset: event.offset };
  return { kept, errors, tag: tagOf(room), cleared, unread: { ...cleared, type: "unread", message: event.id } };
}

test("Expo: tickets and receipts forget a gone device, and wrong credentials are retried", async () => {
  const tokenOf = (name: string) => `ExponentPushToken[${name}]`;
  const refusal = (error: string) => ({ status: "error", message: "no", details: { error } });
  const tickets = new Map([[tokenOf("gone"), refusal("DeviceNotRegistered")]]);
  const receipts = new Map([
    [tokenOf("gone-later"), refusal("DeviceNotRegistered")],
    [tokenOf("android"), refusal("InvalidCredentials")],
  ]);
  const sent: { to: string }[] = [];
  const server = createServer(async (request, response) => {
    if (request.headers.authorization !== "Bearer access") return void response.writeHead(401).end();
    const body = await json(request);
    const reply = (data: object) => void response.writeHead(200, JSON_TYPE).end(JSON.stringify({ data }));
    if (request.url!.endsWith("/send")) {
      sent.push(...body);
      return reply(body.map(({ to }) => tickets.get(to) ?? { status: "ok", id: to }));
    }
    const [id] = body.ids;
    reply({ [id]: receipts.get(id) ?? { status: "ok" } });
    receipts.delete(id);
  });
  // The library reads it when it is first loaded, which only this test does.
  vi.stubEnv("EXPO_BASE_URL", `http://${await listen(server)}`);
  const devices = ["ios", "android", "gone", "gone-later"].map(
    (name): Device => ({ provider: "expo", address: tokenOf(name), os: name === "ios" ? "ios" : "android" }),
  );

  const { kept, errors, tag, unread, cleared } = await notifyAndClear("bob", devices, { expo: { accessToken: "access" } });
  const sentTo = (name: string) => sent.filter(({ to }) => to === tokenOf(name));
  const alert = { title: "ann", body: "Soup?", badge: 1, priority: "high", sound: "default", data: { roomkeeper: unread } };
  const ttl = expect.any(Number);
  expect(sentTo("ios")).toEqual([
    { to: tokenOf("ios"), ttl, ...alert, collapseId: tag, threadId: tag },
    { to: tokenOf("ios"), ttl, badge: 0, _contentAvailable: true, priority: "normal", data: { roomkeeper: cleared } },
  ]);
  expect(sentTo("android")).toEqual(Array(2).fill({ to: tokenOf("android"), ttl, ...alert, tag }));
  expect(kept).toEqual([tokenOf("ios"), tokenOf("android")]);
  expect(errors).toEqual(["a push to bob failed: Expo answered with InvalidCredentials"]);
});

test("FCM: only UNREGISTERED forgets a device", async () => {
  const { publicKey, privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
  const refusals = new Map<string, [number, string?]>([
    ["gone", [404, "UNREGISTERED"]],
    ["wrong-project", [404]],
    ["wrong-sender", [403, "SENDER_ID_MISMATCH"]],
    ["throttled", [429, "QUOTA_EXCEEDED"]],
    ["malformed", [400, "INVALID_ARGUMENT"]],
  ]);
  const names = ["phone", ...refusals.keys()];
  const sent: { token: string; data: { roomkeeper: string } }[] = [];
  const server = createServer(async (request, response) => {
    const reply = (status: number, body: object) =>
      void response.writeHead(status, { ...JSON_TYPE, "Retry-After": "1" }).end(JSON.stringify(body));
    if (request.url === "/token") {
      const { payload } = await jwtVerify(new URLSearchParams(await text(request)).get("assertion")!, publicKey, {
        issuer: "push@example.com",
      });
      return reply(200, { access_token: payload["scope"], expires_in: 3600 });
    }
    if (request.headers.authorization !== "Bearer https://www.googleapis.com/auth/firebase.messaging") return reply(401, {});
    if (request.url !== "/v1/projects/chat/messages:send") return reply(404, {});
    const { message } = await json(request);
    const [status, errorCode] = refusals.get(message.token) ?? [200];
    refusals.delete(message.token);
    if (status === 200) sent.push(message);
    reply(status, status === 200 ? { name: "sent" } : { error: { details: [{ errorCode }] } });
  });
  const url = `http://${await listen(server)}`;
  const key = String(privateKey.export({ type: "pkcs8", format: "pem" }));
  const serviceAccount = { project_id: "chat", client_email: "push@example.com", private_key: key, token_uri: `${url}/token` };
  const devices = names.map((address): Device => ({ provider: "fcm", address }));

  const { kept, tag, unread, cleared } = await notifyAndClear("cat", devices, { fcm: { serviceAccount, url } });
  expect(sent.map(({ token }) => token).sort()).toEqual(["phone", "phone", "throttled", "wrong-project", "wrong-sender"]);
  expect(kept).toEqual(names.filter((name) => name !== "gone"));
  const [alert, clearing] = sent.filter(({ token }) => token === "phone");
  expect(alert).toMatchObject({
    notification: { title: "ann", body: "Soup?" },
    android: { priority: "HIGH", notification: { tag, notification_count: 1 } },
    apns: { headers: { "apns-collapse-id": tag }, payload: { aps: { badge: 1 } } },
  });
  expect([alert, clearing].map((message) => JSON.parse(message!.data.roomkeeper))).toEqual([unread, cleared]);
  expect(JSON.stringify(clearing)).not.toMatch(/notification|collapse|sound/);
});

test("APNs: only the status 410 forgets a device", async () => {
  const { publicKey, privateKey } = generateKeyPairSync("ec", { namedCurve: "prime256v1" });
  const command = "req -x509 -newkey ed25519 -nodes -keyout - -subj /CN=apns -addext subjectAltName=IP:127.0.0.1";
  const pem = execFileSync("openssl", command.split(" "), { encoding: "utf8", stdio: "pipe" });
  const [phone, gone, sandbox, unauthorized] = ["a", "b", "c", "d"].map((digit) => digit.repeat(64));
  const refusals = new Map<string | undefined, [number, string]>([
    [gone, [410, "Unregistered"]],
    [sandbox, [400, "BadDeviceToken"]],
    [unauthorized, [403, "InvalidProviderToken"]],
  ]);
  const sent: { device: string; headers: object; body: unknown }[] = [];
  const server = createSecureServer({ key: pem, cert: pem }, async (request, response) => {
    await jwtVerify(request.headers.authorization!.replace("bearer ", ""), publicKey, { issuer: "TEAM" });
    const device = request.url.replace("/3/device/", "");
    const body = await json(request);
    const [status, reason] = refusals.get(device) ?? [200];
    refusals.delete(device);
    if (status === 200) sent.push({ device, headers: { ...request.headers }, body });
    response.writeHead(status).end(reason ? JSON.stringify({ reason }) : "");
  });
  const key = String(privateKey.export({ type: "pkcs8", format: "pem" }));
  const apns = { key, keyId: "KEY", teamId: "TEAM", bundleId: "com.example.chat", url: `https://${await listen(server)}`, ca: pem };
  const devices = [phone, gone, sandbox, unauthorized].map((address): Device => ({ provider: "apns", address: address! }));

  const { kept, tag, unread, cleared } = await notifyAndClear("dan", devices, { apns });
  expect(sent.map(({ device }) => device).sort()).toEqual([phone, phone, unauthorized]);
  expect(kept).toEqual([phone, sandbox, unauthorized]);
  const [alert, clearing] = sent.filter(({ device }) => device === phone);
  expect(alert).toMatchObject({
    headers: { "apns-topic": "com.example.chat", "apns-collapse-id": tag, "apns-push-type": "alert", "apns-priority": "10" },
    body: { aps: { alert: { title: "ann", body: "Soup?" }, badge: 1, sound: "default" }, roomkeeper: unread },
  });
  expect(clearing!.body).toEqual({ aps: { badge: 0, "content-available": 1 }, roomkeeper: cleared });
});

test("a missing library is named", async () => {
  await expect(load("@roomkeeper/missing")).rejects.toThrow("npm install @roomkeeper/missing");
});
