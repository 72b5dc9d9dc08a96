/** What the backend makes of the notifying webhook's requests, without a cluster. */
import { randomBytes } from "node:crypto";
import type { IncomingMessage } from "node:http";
import { Readable } from "node:stream";
import { Webhook } from "standardwebhooks";
import { expect, onTestFinished, test, vi } from "vitest";

import { Notifier } from "../../team-chat/server/notifier.js";
import { WebPush } from "../../team-chat/server/push.js";
import { startPushService } from "./push-service.js";

const SECRET = `whsec_${randomBytes(32).toString("base64")}`;
const ROOM = { room: "team:private.plans.1", life: "3-70-0", tag: "9f2c41d07be5a611", meta: { title: "Launch" } };

const said = (offset: number, text: string) => ({ offset, id: `id-${offset}`, from: "ann", data: { type: "say", text } });

/** `devices` are named `USER/NAME`. */
async function start(...devices: string[]) {
  const service = await startPushService();
  const push = new WebPush(true);
  for (const device of devices) push.subscribe(device.split("/")[0]!, JSON.stringify(service.subscriptionOf(device)));
  const notifier = new Notifier(SECRET, push);
  vi.spyOn(console, "log").mockReturnValue();
  onTestFinished(() => void vi.restoreAllMocks());

  function post(type: string, data: object): Promise<void> {
    const body = JSON.stringify({ type, data: { ...ROOM, ...data } });
    const now = new Date();
    const headers = {
      "webhook-id": "1",
      "webhook-timestamp": String(Math.floor(now.getTime() / 1000)),
      "webhook-signature": new Webhook(SECRET).sign("1", now, body),
    };
    return notifier.receive(Object.assign(Readable.from([Buffer.from(body)]), { headers }) as unknown as IncomingMessage);
  }
  return { ...service, post };
}

test("each user gets only their own message, once, and nothing when it is cleared", async () => {
  const { post, received } = await start("bob/phone", "bob/phone", "dan/phone");
  const messages = [said(4, "😀".repeat(2000)), { ...said(7, "Ready, @dan?"), ref: "id-4" }];
  const users = [
    { user: "bob", reason: "message", offset: 4 },
    { user: "dan", reason: "mention", offset: 7 },
  ];
  for (const type of ["room.unread", "room.unread"]) await post(type, { messages, users });
  await post("room.cleared", { users: [{ user: "bob", offset: 5 }] });
  expect(received.toSorted((one, other) => one.device.localeCompare(other.device))).toEqual([
    {
      device: "bob/phone",
      title: "ann wrote in #Launch",
      body: "😀".repeat(200),
      tag: ROOM.tag,
      url: `/?user=bob#${ROOM.room}?message=id-4`,
    },
    {
      device: "dan/phone",
      title: "ann mentioned you in #Launch",
      body: "Ready, @dan?",
      tag: ROOM.tag,
      url: `/?user=dan#${ROOM.room}?thread=id-4&message=id-7`,
    },
  ]);
});

test("a push is urgent, has no collapse key, and cuts no emoji", async () => {
  const { post, received, headers } = await start("bob/phone");
  await post("room.unread", { messages: [said(1, `a${"🇳🇴".repeat(200)}`)], users: [{ user: "bob", reason: "message", offset: 1 }] });
  expect(received).toMatchObject([{ body: `a${"🇳🇴".repeat(99)}` }]);
  expect(headers).toMatchObject([{ urgency: "high" }]);
  expect(headers[0]).not.toHaveProperty("topic");
});

test("an earlier message silently replaces the push of a deleted one", async () => {
  const { post, received } = await start("bob/phone");
  for (const replaces of [undefined, 2])
    await post("room.unread", { messages: [said(1, "Hi")], users: [{ user: "bob", reason: "message", offset: 1, replaces }] });
  expect(received.map(({ isSilent }) => isSilent)).toEqual([undefined, true]);
});

test("a notification names the message's files", async () => {
  const { post, received } = await start("bob/phone");
  const files = ["__init__.py", "b.txt"].map((name) => ({ id: name, name, type: "text/plain", size: 1 }));
  await post("room.unread", { messages: [{ ...said(1, ""), files }], users: [{ user: "bob", reason: "message", offset: 1 }] });
  expect(received).toMatchObject([{ body: "📎 __init__.py +1" }]);
});

test("a failing device holds up no other, and one that has unsubscribed is forgotten", async () => {
  const { post, received, statuses } = await start("bob/broken", "bob/gone", "bob/phone");
  const report = vi.spyOn(console, "error").mockReturnValue();
  statuses.set("bob/broken", 500).set("bob/gone", 410);
  for (const offset of [1, 2])
    await post("room.unread", { messages: [said(offset, "Hi")], users: [{ user: "bob", reason: "message", offset }] });
  expect(received.map(({ device }) => device).sort()).toEqual(["bob/broken", "bob/broken", "bob/gone", "bob/phone", "bob/phone"]);
  expect(report).toHaveBeenCalledWith(expect.stringContaining("HTTP 500"));
});

test("a subscription needs valid keys and, outside tests, an https endpoint with a domain name", async () => {
  const valid = (await startPushService()).subscriptionOf("bob");
  const subscribe = (push: WebPush, subscription: unknown) => () => push.subscribe("bob", JSON.stringify(subscription));
  for (const endpoint of [valid.endpoint, valid.endpoint.replace("http", "https")])
    expect(subscribe(new WebPush(false), { ...valid, endpoint })).toThrow("must be an https URL with a domain name");
  const invalid = [
    null,
    { ...valid, endpoint: "soup" },
    { ...valid, keys: {} },
    { ...valid, keys: { ...valid.keys, auth: "A".repeat(5000) } },
  ];
  for (const subscription of invalid) expect(subscribe(new WebPush(true), subscription)).toThrow("The push subscription is invalid");
});
