/** Blocks, groups, reports and erasure, against a real node with tokens. */
import { beforeAll, expect, onTestFinished, test, vi } from "vitest";

import { SECRET, startTokenNode } from "../../typescript/test/support/tokens.js";
import { Backend, type Message, type Report, SigningKey, type WebhookEvent } from "../src/index.js";

const key = new SigningKey(SECRET, { secret: true });
const anybody = { mayContact: () => true };
const forbidden = { code: "forbidden" };
let url: string;
let backend: Backend;

beforeAll(async () => {
  // An erasure begins after this time.
  const node = await startTokenNode(1, { ROOMKEEPER_GATEWAY_HOLD: "1s" });
  url = node.url;
  backend = new Backend({ url, user: "site", key, timeoutMs: 180_000 });
  return node.stop;
});

const signIn = (user: string): Backend => new Backend({ url, user, token: () => backend.token(user, ["*"]) });
const metaOf = async (room: string): Promise<unknown> => (await backend.request<{ meta: unknown }>("GET", `/v1/rooms/${room}`)).meta;

async function membersOf(room: string): Promise<string[]> {
  const members: string[] = [];
  for await (const { user, actions } of backend.grants(room)) members.push(actions.includes("manage") ? `${user}*` : user);
  return members;
}

async function createGroup(user: string, users: string[]): Promise<string> {
  return (await backend.answer(user, { type: "create", title: "Chess", users }, anybody)).room!;
}

test("a block refuses messages and typing in every conversation of the pair", async () => {
  const before = [await backend.direct("ann", "bob"), await backend.direct("bob", "ann", { prefix: "shop:" })];
  const left = await backend.direct("bob", "ann", { prefix: "left:" });
  await backend.leave(left, "bob");
  await backend.block("ann", "bob");
  const after = [await backend.direct("bob", "ann", { prefix: "new:" }), await backend.direct("bob", "ann", { prefix: "left:" })];
  for (const room of [...before, ...after]) {
    await expect(signIn("bob").publish(room, "hi")).rejects.toMatchObject(forbidden);
    await expect(signIn("bob").request("POST", `/v1/rooms/${room}/signal`, { data: "typing" })).rejects.toMatchObject(forbidden);
  }
  await backend.unblock("ann", "bob");
  for (const room of [...before, ...after]) await signIn("bob").publish(room, "hi");
});

test("unblocking lifts neither the other side's block nor what a moderator has done", async () => {
  const [plain, restricted, readOnly] = await Promise.all(["a:", "b:", "c:"].map((prefix) => backend.direct("cy", "dan", { prefix })));
  await backend.request("POST", `/v1/rooms/${restricted}/restrict`, { user: "dan", until: Date.now() + 3_600_000 });
  await backend.grant(readOnly!, "dan", { actions: ["subscribe", "history"] });
  await backend.block("cy", "dan");
  await backend.block("dan", "cy");
  await backend.unblock("cy", "dan");
  await signIn("dan").publish(plain!, "hi");
  await expect(signIn("cy").publish(plain!, "hi")).rejects.toMatchObject(forbidden);
  await expect(signIn("dan").publish(restricted!, "hi")).rejects.toMatchObject({ details: { cause: "restricted" } });
  await expect(signIn("dan").publish(readOnly!, "hi")).rejects.toMatchObject(forbidden);
});

test("a block that failed halfway is completed by repeating it", async () => {
  const room = await backend.direct("eve", "fay");
  vi.spyOn(backend, "grant").mockRejectedValueOnce(new Error("lost"));
  await expect(backend.block("eve", "fay")).rejects.toThrow("lost");
  await backend.block("eve", "fay");
  await expect(signIn("fay").publish(room, "hi")).rejects.toMatchObject(forbidden);
});

test("concurrent blocks are all kept, in one message", async () => {
  const others = ["u1", "u2", "u3", "u4", "u5"];
  await Promise.all(others.map((other) => backend.block("auth0:7%", other)));
  expect((await backend.blocked("auth0:7%")).sort()).toEqual(others);
  expect(await signIn("auth0:7%").request("GET", `/v1/rooms/${encodeURIComponent("~auth0%3A7%25:blocks")}`)).toMatchObject({ messages: 1 });
  expect(await backend.blocked("x".repeat(128))).toEqual([]);
});

test("a blocked sender notifies only the others", async () => {
  await backend.block("gus", "troll");
  const users = ["gus", "hal"].map((user) => ({ user, reason: "mention" as const, offset: 1, unread: 1 }));
  const messages = [{ id: "1", offset: 1, from: "troll", time: 1 }];
  const event: WebhookEvent = { type: "room.unread", timestamp: "", data: { room: "group:1", life: "", tag: "", messages, users } };
  expect(await backend.notificationsOf(event)).toMatchObject([{ user: "hal" }]);
});

test("a blocked sender's message does not silence the rest of its burst", async () => {
  const users = ["all", "done", "picky"];
  const room = await createGroup("pal", [...users, "pest"]);
  for (const user of users) await backend.block(user, "pest");
  const { life } = (await backend.request<{ value: { life: string } }>("GET", `/v1/rooms/${room}/views/~cluster:summary`)).value;
  await signIn("picky").request("POST", `/v1/rooms/${room}/notify`, { level: "mentions" });
  const question = await signIn("picky").publish(room, "Lunch?");
  const answer = await signIn("pal").publish(room, "Yes", { ref: question.id });
  const addition = await signIn("pal").publish(room, "At noon");
  await signIn("done").request("POST", `/v1/rooms/${room}/cursors`, { consumer: "read", offset: addition.offset });
  const spam = await signIn("pest").publish(room, "Watches", { mentions: { all: true } });
  const { items } = await backend.request<{ items: [Message] }>("GET", `/v1/rooms/${room}/messages?from=${spam.offset}`);
  function notify(message: Message, delayMs: number) {
    const recipients = users.map((user) => ({ user, reason: "mention" as const, offset: spam.offset, unread: 3 }));
    const data = { room, life, tag: "", messages: [message], users: recipients };
    return backend.notificationsOf({ type: "room.unread", timestamp: "", data }, { delayMs });
  }
  const hourMs = 3_600_000;
  expect(await notify(items[0], hourMs)).toMatchObject([
    { user: "all", reason: "message", offset: addition.offset, message: { data: "At noon" } },
    { user: "picky", reason: "reply", offset: answer.offset, message: { data: "Yes" } },
  ]);
  const { data, mentions, ...withoutContent } = items[0];
  expect((await notify(withoutContent, hourMs)).map(({ message }) => message.data)).toEqual([undefined, undefined]);
  // An earlier round has told of the friend's messages.
  expect(await notify({ ...items[0], time: items[0].time + hourMs }, 10_000)).toEqual([]);
});

test("a direct conversation names its opener until the other opens it too", async () => {
  const room = await backend.direct("ida", "jo", { meta: { title: "Tea" } });
  await backend.direct("ida", "jo");
  expect(await metaOf(room)).toEqual({ direct: true, opener: "ida", title: "Tea" });
  await backend.direct("jo", "ida");
  expect(await metaOf(room)).toEqual({ direct: true, title: "Tea" });
});

test("the last manager gets a successor who may write, and the last member takes the room along", async () => {
  const room = await createGroup("kim", ["lee", "max"]);
  await backend.answer("kim", { type: "invite", room, users: ["abe"] }, anybody);
  await backend.request("POST", `/v1/rooms/${room}/restrict`, { user: "lee", until: Date.now() + 3_600_000 });
  expect(await backend.answer("kim", { type: "leave", room })).toEqual({});
  expect(await membersOf(room)).toEqual(["abe", "lee", "max*"]);
  for (const user of ["kim", "max", "abe", "lee"]) await backend.leave(room, user);
  await expect(metaOf(room)).rejects.toMatchObject({ code: "not_found" });
});

test("requests are refused unless the policy, the grant and the blocks allow them", async () => {
  const room = await createGroup("ned", ["oda"]);
  await backend.block("pia", "ned");
  const codeOf = async (user: string, request: unknown, policy = {}) => (await backend.answer(user, request, policy)).error?.code;
  expect(await codeOf("ned", { type: "open", user: "oda" })).toBe("forbidden");
  expect(await codeOf("ned", { type: "create", title: "", users: ["oda"] })).toBe("forbidden");
  expect(await codeOf("oda", { type: "invite", room, users: ["abe"] }, anybody)).toBe("forbidden");
  expect(await codeOf("ned", { type: "invite", room, users: ["abe", "pia"] }, anybody)).toBe("forbidden");
  expect(await membersOf(room)).toEqual(["ned*", "oda"]);
  const malformed = [null, "leave", { type: "leave", room: "~site:direct" }, { type: "leave", room: ".." }, { type: "block", user: "ned" }];
  for (const request of malformed) expect(await codeOf("ned", request, anybody)).toBe("bad_request");
});

test("a request from another user's page is refused", async () => {
  const room = await createGroup("wes", ["xia", "yul"]);
  expect(await backend.answer("yul", { type: "leave", room, from: "xia" })).toMatchObject({ error: { code: "unauthorized" } });
  expect(await backend.answer("xia", { type: "leave", room, from: "xia" })).toEqual({});
  expect(await membersOf(room)).toEqual(["wes*", "yul"]);
});

test("an erasure can be repeated at once, even if the backend's clock is behind", async () => {
  onTestFinished(() => void vi.useRealTimers());
  vi.setSystemTime(Date.now() - 30_000);
  const adminUrl = url.replace(/\d+$/, (port) => String(Number(port) + 2));
  const room = await createGroup("zed", ["zoe"]);
  for (let call = 0; call < 2; call++) await backend.erase("zed", { adminUrl });
  await expect.poll(() => membersOf(room)).toEqual(["zoe*"]);
});

test("an id that signs up again during its erasure gets a second one", async () => {
  const adminUrl = url.replace(/\d+$/, (port) => String(Number(port) + 2));
  const headers = { Authorization: `Bearer ${key.sign("site", {}, { role: "admin" })}` };
  const erase = async (): Promise<number> => {
    await backend.erase("hal", { adminUrl });
    return (await (await fetch(`${adminUrl}/v1/erasures/~hal`, { headers })).json()).began;
  };
  const first = await erase();
  expect(await erase()).toBeGreaterThan(first);
});

test("a member whose erasure is running becomes no successor", async () => {
  const adminUrl = url.replace(/\d+$/, (port) => String(Number(port) + 2));
  const pair = await createGroup("eli", ["fay"]);
  const trio = await createGroup("eli", ["fay"]);
  await backend.answer("eli", { type: "invite", room: trio, users: ["gil"] }, anybody);
  for (const user of ["fay", "eli"]) await backend.erase(user, { adminUrl });
  await expect(metaOf(pair)).rejects.toMatchObject({ code: "not_found" });
  await expect.poll(() => membersOf(trio)).toEqual(["gil*"]);
});

test("a backend that is set up wrongly throws, instead of answering the user", async () => {
  const request = { type: "block", user: "bob" };
  const wrong = new Backend({ url, user: "site", key: new SigningKey("x".repeat(32), { secret: true }) });
  await expect(wrong.answer("ann", request)).rejects.toMatchObject({ code: "unauthorized" });
  await expect(new Backend({ url, user: "site" }).answer("ann", request)).rejects.toThrow("key:");
});

test("a report has the stored message, and only one that the reporter can read", async () => {
  const room = await createGroup("quin", ["rex"]);
  const { id } = await signIn("rex").publish(room, { text: "Buy now" });
  await backend.answer("quin", { type: "invite", room, users: ["late"] }, anybody);
  const reports: Report[] = [];
  const report = (user: string) =>
    backend.answer(user, { type: "report", room, message: id, reason: "Spam" }, { onReport: (each) => reports.push(each) });
  expect(await report("stranger")).toMatchObject({ error: forbidden });
  expect(await report("late")).toMatchObject({ error: { code: "not_found" } });
  expect(await report("quin")).toEqual({});
  expect(reports).toMatchObject([{ reporter: "quin", room, reason: "Spam", message: { id, from: "rex", data: { text: "Buy now" } } }]);
});

test("erasing hands groups over, and marks direct conversations", async () => {
  const group = await createGroup("sam", ["tia"]);
  const direct = await backend.direct("sam", "tia");
  await expect(backend.erase("sam", { adminUrl: url })).rejects.toThrow();
  expect(await membersOf(group)).toEqual(["sam*", "tia"]);
  await backend.erase("sam", { adminUrl: url.replace(/\d+$/, (port) => String(Number(port) + 2)) });
  expect((await membersOf(group)).filter((member) => member.endsWith("*"))).toEqual(["tia*"]);
  await expect.poll(() => membersOf(group)).toEqual(["tia*"]);
  // Clients recognize a deleted account by this item.
  const itemsOf = async (room: string) => (await backend.request<{ items: object[] }>("GET", `/v1/rooms/${room}/messages`)).items;
  await expect.poll(() => itemsOf(group)).toContainEqual(expect.objectContaining({ kind: "erasure", user: "sam" }));
  await expect.poll(() => membersOf(direct)).toEqual(["tia"]);
  await backend.direct("tia", "sam");
  expect(await metaOf(direct)).toEqual({ direct: true, erased: "sam" });
});

test("a group whose last manager an operator has erased gets a successor, and no other room does", async () => {
  const group = await createGroup("uma", ["vic"]);
  await backend.answer("uma", { type: "invite", room: group, users: ["abe"] }, anybody);
  await backend.create("team:plain", { members: ["abe", "vic"] });
  for (const room of [group, "team:plain"]) expect(await backend.answer("abe", { type: "appoint", room })).toEqual({});
  expect(await membersOf(group)).toEqual(["abe", "uma*", "vic"]);
  expect(await membersOf("team:plain")).toEqual(["abe", "vic"]);
  const headers = {
    Authorization: `Bearer ${key.sign("operator", {}, { role: "admin" })}`,
    "Roomkeeper-Admin": "1",
    "Content-Type": "application/json",
  };
  const adminUrl = url.replace(/\d+$/, (port) => String(Number(port) + 2));
  const response = await fetch(`${adminUrl}/v1/erasures/~uma`, {
    method: "POST",
    headers,
    body: JSON.stringify({ revoke_for_ms: 86_400_000 }),
  });
  expect(response.ok, await response.text()).toBe(true);
  await expect.poll(() => membersOf(group)).toEqual(["abe", "vic"]);
  expect(await backend.answer("stranger", { type: "appoint", room: group })).toMatchObject({ error: forbidden });
  expect(await backend.answer("abe", { type: "appoint", room: group })).toEqual({});
  expect(await membersOf(group)).toEqual(["abe", "vic*"]);
});
