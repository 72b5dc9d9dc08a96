/** Devices and the queue, on a real node, with Web Push to a mock. */
import { randomUUID } from "node:crypto";
import type { ServerResponse } from "node:http";
import { expect, onTestFinished, test, vi } from "vitest";

import { InvalidDeviceError, type PushOptions } from "../../src/push/index.js";
import { findService, KNOWN_SERVICES } from "../../src/push/providers/web-push.js";
import { newSecret, startProgram } from "./program.js";
import { startPushService } from "./push-service.js";
import { addNotifyingWebhook, addressesOf, operate, signIn, startSite, tagOf, useNode } from "./site.js";

useNode();

const CONTACT = "mailto:test@example.com";

/** Each user has one device, named like the user, and all are in one room. */
async function start(users: string[], options: Partial<PushOptions> = {}) {
  const service = await startPushService();
  const site = await startSite({ webPush: { contact: CONTACT, services: [service.origin] }, ...options });
  for (const user of users) await site.push.register(user, service.deviceOf(user));
  const shown = () => service.accepted.map(({ device, content }) => `${device}: ${content.body}`).sort();
  return { ...site, service, shown, room: await site.createRoom(...users) };
}

const redact = (room: string, ref: string) =>
  signIn("ann").request("POST", `/v1/rooms/${room}/redact`, { messages: [{ id: randomUUID(), ref }] });
const markRead = (user: string, room: string, offset: number, consumer = "read") =>
  signIn(user).request("POST", `/v1/rooms/${room}/cursors`, { consumer, offset });

test("a push has the text, the badge and the message's place, fits the limit, and is sent once", async () => {
  const { push, service, room, say, drained, errors } = await start(["bob"]);
  const question = await say(room, "Soup?", []);
  const event = await say(room, `"${"🇳🇴".repeat(1000)}`, ["bob"], { ref: question.id, thread: true, mentions: { users: ["bob"] } });
  await push.enqueue(event);
  await push.enqueue(event);
  await push.enqueue({ ...event, type: "room.cleared" });
  await drained();
  const roomkeeper = { user: "bob", room, tag: tagOf(room), offset: event.offset, message: event.id, thread: question.id };
  expect(service.received).toMatchObject([
    {
      content: { title: "ann", body: `"${"🇳🇴".repeat(255)}…`, badge: 2, isSilent: false, roomkeeper },
      headers: { urgency: "high", topic: tagOf(room), authorization: expect.stringContaining(`k=${await push.publicKey()}`) },
    },
  ]);
  expect(service.received[0]!.bytes).toBeLessThan(4096);
  expect(errors).toEqual([]);
});

test("a reply that quotes its original opens in the conversation", async () => {
  const { push, service, room, say, drained } = await start(["quinn"]);
  const question = await say(room, "Soup?", []);
  await push.enqueue(await say(room, "Or salad?", ["quinn"], { ref: question.id }));
  await drained();
  expect(service.received.map(({ content }) => content.roomkeeper.thread)).toEqual([undefined]);
});

test("a process that was frozen reads the message again before it sends", async () => {
  const now = Date.now;
  const clock = vi.spyOn(Date, "now");
  onTestFinished(() => clock.mockRestore());
  const { push, room, say, drained, shown } = await start(["fay"], {
    async render({ room, message }) {
      await redact(room, message.id);
      clock.mockImplementation(() => now() + 16_000);
      return { title: "ann", body: "Oops" };
    },
  });
  await push.enqueue(await say(room, "Oops", ["fay"]));
  await drained();
  expect(shown()).toEqual([]);
});

test("fetch sets a push's length itself, because it refuses a given one after Expo's library has loaded a newer undici", async () => {
  const { push, service, room, say, drained } = await start(["uma"]);
  const request = vi.spyOn(globalThis, "fetch");
  onTestFinished(() => request.mockRestore());
  await push.enqueue(await say(room, "Soup?", ["uma"]));
  await drained();
  expect(request.mock.calls.map(([, init]) => new Headers(init?.headers).has("Content-Length"))).toEqual([false]);
  expect(service.received[0]!.headers["content-length"]).toBe(String(service.received[0]!.bytes));
});

test("a replacement is silent, and content that the webhook withheld stays out", async () => {
  const { push, service, room, say, drained } = await start(["cat"]);
  const event = await say(room, "Secret", ["cat"]);
  delete event.data.messages[0]!.data;
  event.data.users[0]!.replaces = 9;
  await push.enqueue(event);
  await drained();
  expect(service.received).toMatchObject([{ content: { body: "New message", isSilent: true } }]);
});

test("after an outage and a restart, only what is still unread and visible is sent, with its latest text", async () => {
  const users = [
    "waits",
    "reads",
    "answers",
    "leaves",
    "rejoins",
    "mutes",
    "blocks",
    "reads-thread",
    "waits-thread",
    "redacted",
    "deleted",
    "no-history",
  ];
  const { backend, push, service, room, say, createRoom, startProcess, drained, shown } = await start(users);
  await backend.grant(room, "no-history", { actions: ["subscribe"] });
  const doomed = await createRoom("deleted");
  const first = await say(room, "Sop?", ["waits", "reads", "answers", "leaves", "rejoins", "mutes", "blocks", "no-history"]);
  const reply = await say(room, "Reply", ["reads-thread", "waits-thread"], { ref: first.id, thread: true, mentions: { all: true } });
  const mistake = await say(room, "Oops", ["redacted"]);
  service.answer = () => 503;
  for (const event of [first, reply, mistake, await say(doomed, "Bye", ["deleted"])]) await push.enqueue(event);
  await expect.poll(() => new Set(service.received.map(({ device }) => device)).size).toBe(users.length);
  await push.close();

  await signIn("ann").request("POST", `/v1/rooms/${room}/edit`, { messages: [{ id: randomUUID(), ref: first.id, data: "Soup?" }] });
  await markRead("reads", room, first.offset);
  await markRead("waits-thread", room, mistake.offset);
  await markRead("reads-thread", room, reply.offset, `thread:${first.id}`);
  await signIn("answers").request("POST", `/v1/rooms/${room}/messages`, { messages: [{ id: randomUUID(), data: "Yes" }] });
  for (const user of ["leaves", "rejoins"]) await backend.revoke(room, user);
  await backend.grant(room, "rejoins", { since: "now" });
  await signIn("mutes").request("POST", `/v1/rooms/${room}/notify`, { level: "none" });
  for (const sender of ["ann", "answers"]) await backend.block("blocks", sender);
  await redact(room, mistake.id);
  await backend.delete(doomed);
  service.answer = () => 201;
  await startProcess();
  await drained();
  expect(shown()).toEqual(["no-history: Soup?", "waits-thread: Reply", "waits: Soup?"]);
});

test("a revocation ends earlier devices, also for waiting pushes, until they register again, and harms no other user", async () => {
  const users = ["locked", "lost", "back", "bystander"];
  const { push, service, room, say, startProcess, drained, shown, errors } = await start(users);
  await push.close();
  await push.enqueue(await say(room, "Waiting", users));
  await operate("token", "revoke", "--user", "locked");
  for (const user of ["lost", "back"]) await operate("token", "revoke", "--user", user, "--issued-before", "now");
  await push.register("back", service.deviceOf("back"));
  await push.register("lost", service.deviceOf("new-phone"));
  await expect(push.register("locked", service.deviceOf("locked"))).rejects.toMatchObject({ code: "unauthorized" });
  await startProcess();
  await drained();
  expect(shown()).toEqual(["back: Waiting", "bystander: Waiting", "new-phone: Waiting"]);
  expect(errors).toEqual([]);
});

test("the rooms of pushes lose limits that they have inherited", async () => {
  const { name, backend, push, service } = await start([]);
  const inherited = { retain_ms: 60_000, retain_messages: 2, retain_bytes: 9000, max_members: 1 };
  const rooms = [
    { owner: backend, room: `~${name}:push-claims`, limits: { retain_ms: 400 * 86_400_000 } },
    { owner: signIn("kim"), room: "~kim:devices", limits: { retain_messages: 1 } },
  ];
  for (const { owner, room } of rooms) await owner.create(room, { options: inherited });
  await push.register("kim", service.deviceOf("kim"));
  for (const { owner, room, limits } of rooms) {
    const { options } = await owner.request<{ options: object }>("GET", `/v1/rooms/${room}`);
    expect(Object.fromEntries(Object.entries(options).filter(([option]) => option in inherited))).toEqual(limits);
  }
});

test("a retry waits for Retry-After, and does not replace a newer notification", async () => {
  const { push, service, room, say, drained, shown } = await start(["dan", "dot"]);
  let isBack = false;
  service.answer = ({ device, content }, response) => {
    if (device === "dot") return content.body === "Old" && !isBack ? 500 : 201;
    response.setHeader("Retry-After", "3");
    return service.received.filter((push) => push.device === "dan").length === 1 ? 429 : 201;
  };
  await push.enqueue(await say(room, "Old", ["dan", "dot"]));
  await expect.poll(() => service.received.length).toBeGreaterThanOrEqual(2);
  await push.enqueue(await say(room, "New", ["dot"]));
  await expect.poll(shown).toContain("dot: New");
  isBack = true;
  await drained();
  expect(shown()).toEqual(["dan: Old", "dot: New"]);
  const [refused, accepted] = service.received.filter(({ device }) => device === "dan");
  expect(accepted!.time - refused!.time).toBeGreaterThanOrEqual(3000);
});

test("a gone device is forgotten, one that refuses stays and is reported once, and no redirect is followed", async () => {
  const { push, service, room, say, drained, errors } = await start(["eve"]);
  for (const name of ["404", "410", "403", "307"]) await push.register("eve", service.deviceOf(name));
  service.answer = ({ device }, response) => {
    response.setHeader("Location", `${service.origin}/elsewhere`);
    return Number(device) || 201;
  };
  for (const text of ["One", "Two"]) {
    await push.enqueue(await say(room, text, ["eve"]));
    await drained();
  }
  expect(service.received.map(({ device }) => device).sort()).toEqual(["307", "307", "403", "403", "404", "410", "eve", "eve"]);
  expect(await addressesOf("eve")).toEqual(["eve", "403", "307"].map((name) => service.deviceOf(name).address));
  expect(errors.sort()).toEqual([expect.stringMatching(/dropped.*307$/), expect.stringMatching(/dropped.*403: BadJwtToken for …$/)]);
});

test("a failing device has one backoff and one waiting push for each room, and is reported once", async () => {
  const { push, service, room, createRoom, say, drained, shown, errors } = await start(["gwen"]);
  const other = await createRoom("gwen");
  const events = [];
  for (const number of [1, 2, 3]) events.push(await say(room, `A${number}`, ["gwen"]), await say(other, `B${number}`, ["gwen"]));
  service.answer = () => (service.received.length <= 2 ? 503 : 201);
  await Promise.all(events.map((event) => push.enqueue(event)));
  await drained();
  const [first, second, third] = service.received.map(({ time }) => time);
  expect([second! - first! >= 1000, third! - second! >= 4000]).toEqual([true, true]);
  expect([shown(), service.received.length, errors.length]).toEqual([["gwen: A3", "gwen: B3"], 4, 1]);
});

test("a device has one user, also when sign-ins race, and none after it is unregistered", async () => {
  const { push, service, say, createRoom, startProcess, drained } = await start([]);
  const users = ["fay", "fred", "flo"];
  const room = await createRoom(...users);
  const other = await startProcess();
  const phone = service.deviceOf("phone");
  await push.register("flo", phone);
  await Promise.all([push.register("fay", phone), other.register("fred", phone)]);
  await push.enqueue(await say(room, "One", users));
  await drained();
  expect(service.received).toHaveLength(1);
  const owner = service.received[0]!.content.roomkeeper.user;
  expect(["fay", "fred"]).toContain(owner);
  expect(await addressesOf("flo")).toEqual([]);

  await push.unregister(owner, phone);
  await other.enqueue(await say(room, "Two", users));
  await drained();
  expect(service.received).toHaveLength(1);
});

test("a user has ten devices, and what they write into their own room counts for nothing", async () => {
  const { push, service, room, say, drained, errors } = await start(["gus", "gil", "guy"]);
  await Promise.all(Array.from({ length: 12 }, (_, n) => push.register("gus", service.deviceOf(`gus-${n}`))));
  await signIn("gil").publish("~gil:devices", [null, { id: "a", device: {} }, { id: "b", device: service.deviceOf("unclaimed") }]);
  await signIn("guy").publish("~guy:devices", "nonsense");
  await push.enqueue(await say(room, "Hi", ["gus", "gil", "guy"]));
  await drained();
  expect(service.received.map(({ device }) => device.split("-")[0])).toEqual(Array(10).fill("gus"));
  expect(errors).toEqual([]);
});

test("the backend's rooms hold no address and no text, and an erased user's devices are gone", async () => {
  const { name, backend, push, service, room, say, startProcess, drained } = await start(["hal"]);
  service.answer = () => 503;
  await push.enqueue(await say(room, "Elm Street", ["hal"]));
  await expect.poll(() => service.received).not.toEqual([]);
  await push.close();
  await operate("user", "erase", "hal", "--yes");
  service.answer = () => 201;
  await startProcess();
  await drained();
  expect(service.accepted).toEqual([]);
  await expect(addressesOf("hal")).rejects.toMatchObject({ code: "not_found" });
  let stored = "";
  for await (const each of backend.rooms(`~${name}:`))
    stored += JSON.stringify(await backend.request("GET", `/v1/rooms/${each.room}/messages`));
  expect(stored).toContain(room);
  expect(stored).not.toMatch(/Elm Street|127\.0\.0\.1/);
});

test("a render that fails is retried, and one that returns nothing sends nothing", async () => {
  let calls = 0;
  const { push, room, say, drained, shown, errors } = await start(["ida", "ivo"], {
    render({ user, meta }) {
      if (user === "ivo") return undefined;
      if (++calls === 1) throw new Error("no database");
      return { title: "", body: String(meta?.["title"]) };
    },
  });
  await push.enqueue(await say(room, "Hi", ["ida", "ivo"]));
  await drained();
  expect([shown(), errors]).toEqual([["ida: Lunch"], ["a push to ida failed: no database"]]);
});

test("a device needs a configured provider, valid keys and an allowed service", async () => {
  const { push, service } = await start([]);
  const valid = service.deviceOf("phone");
  const offCurve = Buffer.alloc(65, 4).toString("base64url");
  for (const device of [
    null,
    { ...valid, provider: "fcm" },
    { ...valid, address: "soup" },
    { ...valid, address: valid.address + "a".repeat(3000) },
    (await startPushService()).deviceOf("phone"),
    { ...valid, keys: {} },
    { ...valid, keys: { ...valid.keys, p256dh: offCurve } },
  ]) {
    await expect(push.register("jo", device)).rejects.toThrow(InvalidDeviceError);
  }
  await expect(push.register("j".repeat(120), valid)).rejects.toThrow("at most 119 bytes");
});

test("the known services match by whole host names, over https", () => {
  const isKnown = (endpoint: string) => findService(KNOWN_SERVICES, endpoint) !== undefined;
  const known = [
    "https://fcm.googleapis.com/fcm/send/a",
    "https://web.push.apple.com/a",
    "https://wns2-db5p.notify.windows.com/w/?token=a",
  ];
  const unknown = [
    "http://fcm.googleapis.com/a",
    "https://fcm.googleapis.com:8443/a",
    "https://fcm.googleapis.com.example/a",
    "https://fcm.googleapis.com@push.example/a",
    "https://push.example/.push.apple.com",
    "https://nopush.apple.com/a",
    "blob:https://fcm.googleapis.com/a",
  ];
  expect([...known, ...unknown].filter(isKnown)).toEqual(known);
});

test("the program takes a real webhook's events, and asks the backend for each text until it gets one", async () => {
  const service = await startPushService();
  const failures = new Map<string, (response: ServerResponse) => void>([
    ["ida", (response) => response.writeHead(307, { Location: "/elsewhere" }).end()],
    ["jon", (response) => response.end("Soup?")],
    ["kim", (response) => response.end(JSON.stringify({ title: "", body: "x".repeat(70_000) }))],
  ]);
  const asked: string[] = [];
  const program = await startProgram(service.origin, ({ user, message, meta }, response) => {
    const fail = asked.includes(user) ? undefined : failures.get(user);
    asked.push(user);
    if (fail) fail(response);
    else if (user === "lea") response.writeHead(204).end();
    else response.end(JSON.stringify({ title: meta?.title, body: `${message.from} to ${user}: ${message.data}` }));
  });
  const users = ["ida", "jon", "kim", "lea", "max"];
  const change = (type: string, user: string) => program.post({ type, data: { user, device: service.deviceOf(user) } });
  for (const user of users) expect(await change("device.register", user)).toBe(204);
  expect(await change("device.unregister", "max")).toBe(204);

  const room = `program:${randomUUID()}`;
  await signIn("site").create(room, { members: ["ann", ...users], meta: { title: "Lunch" } });
  await addNotifyingWebhook(room, `${program.url}/events`, program.secret);
  await signIn("ann").publish(room, "Soup?");
  // A slow machine may repeat a push.
  const shown = () => new Set(service.accepted.map(({ content }) => `${content.title}: ${content.body}`));
  await expect.poll(() => shown().size >= failures.size && asked.includes("lea"), { timeout: 240_000 }).toBe(true);
  const { key } = await (await fetch(`${program.url}/public-key`)).json();
  const { code, log } = await program.stop();

  expect(shown()).toEqual(new Set(failures.keys().map((user) => `Lunch: ann to ${user}: Soup?`)));
  expect(service.accepted[0]!.headers.authorization).toContain(`k=${key}`);
  expect(program.askedPaths).toEqual(new Set(["/text"]));
  expect(asked).not.toContain("max");
  expect(log).toContain("renderUrl");
  expect(log).not.toContain("Soup?");
  expect(code).toBe(0);
});

test("the program refuses requests that are unsigned or malformed, and devices of a locked-out user", async () => {
  const service = await startPushService();
  const { url, post } = await startProgram(service.origin, (_, response) => response.end());
  const register = (data: object) => ({ type: "device.register", data: { user: "ned", device: service.deviceOf("ned"), ...data } });
  expect((await fetch(`${url}/events`, { method: "POST", body: JSON.stringify(register({})) })).status).toBe(401);
  expect(await post(register({}), newSecret())).toBe(401);
  for (const event of [register({ user: 7 }), register({ device: {} }), { type: "device.register" }, { type: "push.render" }]) {
    expect(await post(event)).toBe(400);
  }
  await operate("token", "revoke", "--user", "ned");
  expect(await post(register({}))).toBe(409);
  expect(await post({ type: "room.later" })).toBe(204);
});
