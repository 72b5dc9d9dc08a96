/** The calls about people, and the messenger's requests, against a real node with tokens. The server's tests cover its rules. */
import { randomUUID } from "node:crypto";
import { beforeAll, expect, test, vi } from "vitest";

import { SECRET, startTokenNode } from "../../typescript/test/support/tokens.js";
import { Backend, type Report, SigningKey } from "../src/index.js";
import { ALL_ACTIONS } from "../src/tokens.js";

const key = new SigningKey(SECRET, { secret: true });
const anybody = { mayContact: () => true };
const forbidden = { code: "forbidden" };
let url: string;
let adminUrl: string;
let backend: Backend;

beforeAll(async () => {
  // An erasure begins after this time.
  const node = await startTokenNode(1, { ROOMKEEPER_GATEWAY_HOLD: "1s" });
  url = node.url;
  adminUrl = url.replace(/\d+$/, (port) => String(Number(port) + 2));
  backend = new Backend({ url, user: "site", key, timeoutMs: 180_000 });
  return node.stop;
});

const signIn = (user: string): Backend => new Backend({ url, user, token: () => backend.token(user, ["*"]) });
const metaOf = async (room: string): Promise<unknown> => (await backend.request<{ meta: unknown }>("GET", `/v1/rooms/${room}`)).meta;

async function callAdmin(method: string, path: string, body?: object): Promise<{ began: number }> {
  const token = key.sign("operator", {}, { role: "admin" });
  const headers = { Authorization: `Bearer ${token}`, "Roomkeeper-Admin": "1", "Content-Type": "application/json" };
  const response = await fetch(adminUrl + path, { method, headers, body: body && JSON.stringify(body) });
  expect(response.status).toBe(200);
  return response.json();
}

async function membersOf(room: string): Promise<string[]> {
  const members: string[] = [];
  for await (const { user, actions } of backend.grants(room)) members.push(actions.includes("manage") ? `${user}*` : user);
  return members;
}

async function createGroup(user: string, users: string[]): Promise<string> {
  return (await backend.answer(user, { type: "create", title: "Chess", users }, anybody)).room!;
}

test.each([
  ["no key", () => ({ token: () => key.sign("site", { "*": ALL_ACTIONS }) })],
  ["a key, and a token that is too narrow", () => ({ key, token: () => key.sign("site", { "dm:*": ALL_ACTIONS }) })],
])("a backend with %s blocks and unblocks", async (_, credentials) => {
  const site = new Backend({ url, user: "site", ...credentials() });
  const [user, other] = ["auth0:7%", "a/b?c"];
  const room = await site.direct(user, other);
  await site.block(user, other);
  expect(await site.blocked(user)).toEqual([other]);
  await expect
    .poll(() =>
      signIn(other)
        .publish(room, "hi")
        .catch((error) => error),
    )
    .toMatchObject(forbidden);
  await site.unblock(user, other);
  expect(await site.blocked(user)).toEqual([]);
});

test("leaving hands a group over, and can be repeated", async () => {
  const room = await createGroup("kim", ["lee"]);
  for (let call = 0; call < 2; call++) expect(await backend.answer("kim", { type: "leave", room })).toEqual({});
  expect(await membersOf(room)).toEqual(["lee*"]);
});

test("an id that is a path's `..` selects no other route", async () => {
  const room = await createGroup("kim", ["lee"]);
  await expect(backend.leave(room, "..")).rejects.toThrow(/^user:/);
  expect(await backend.answer("kim", { type: "unblock", user: ".." })).toMatchObject({ error: { code: "bad_request" } });
});

test("a repeated request makes one group, whose name is the same in Python and which no other user can take", async () => {
  const request = { type: "create", id: "0193c1f0-7b1a-7c3e-8a55-0123456789ab", title: "Chess", users: ["bob"] };
  const room = "group:da13b565-c29b-5c02-8d95-36bda5a888cc";
  expect((await backend.answer("eve", request, anybody)).room).not.toBe(room);
  for (let call = 0; call < 2; call++) expect(await backend.answer("zoë", request, anybody)).toEqual({ room });
  expect(await membersOf(room)).toEqual(["bob", "zoë*"]);
});

test("the policy's prefix precedes the names of new rooms", async () => {
  const policy = { ...anybody, prefix: "acme." };
  expect((await backend.answer("ann", { type: "open", user: "bob" }, policy)).room).toMatch(/^acme\.dm:\w+$/);
  expect((await backend.answer("ann", { type: "create", title: "", users: ["bob"] }, policy)).room).toMatch(/^acme\.group:[\w-]+$/);
});

test("a request needs the policy's consent, a manager's grant, and valid fields", async () => {
  const room = await createGroup("ned", ["oda"]);
  const codeOf = async (user: string, request: unknown, policy = {}) => (await backend.answer(user, request, policy)).error?.code;
  expect(await codeOf("ned", { type: "open", user: "oda" })).toBe("forbidden");
  expect(await codeOf("ned", { type: "create", title: "", users: ["oda"] })).toBe("forbidden");
  expect(await codeOf("oda", { type: "invite", room, users: ["abe"] }, anybody)).toBe("forbidden");
  for (const request of [
    null,
    "leave",
    { type: "leave", room: "~site:direct" },
    { type: "leave", room: ".." },
    { type: "block", user: "ned" },
    { type: "create", id: "7", title: "", users: ["oda"] },
  ]) {
    expect(await codeOf("ned", request, anybody)).toBe("bad_request");
  }
});

test("a block refuses an invitation exactly as the policy does, and names the person", async () => {
  const room = await createGroup("ned", ["oda"]);
  await backend.block("pia", "ned");
  const refusal = { error: { code: "forbidden", message: "you may not contact pia", user: "pia" } };
  for (const policy of [anybody, { mayContact: (_: string, other: string) => other !== "pia" }]) {
    expect(await backend.answer("ned", { type: "invite", room, users: ["abe", "pia"] }, policy)).toEqual(refusal);
    expect(await backend.answer("ned", { type: "create", id: randomUUID(), title: "", users: ["abe", "pia"] }, policy)).toEqual(refusal);
  }
  expect(await membersOf(room)).toEqual(["ned*", "oda"]);
});

test("the cluster refuses an invitation that crosses a block", async () => {
  const room = await createGroup("ned", ["oda"]);
  await backend.block("pat", "ned");
  const site = new Backend({ url, user: "site", key });
  vi.spyOn(site, "blocked").mockResolvedValue([]);
  await expect.poll(() => site.answer("ned", { type: "create", title: "", users: ["pat"] }, anybody)).toMatchObject({ error: forbidden });
  expect(await site.answer("ned", { type: "invite", room, users: ["pat"] }, anybody)).toMatchObject({ error: forbidden });
});

test("a locked-out user reaches nobody, but can leave and be blocked", async () => {
  const room = await createGroup("rob", ["sue"]);
  await callAdmin("POST", "/v1/revocations", { subject: { user: "rob" } });
  for (const request of [
    { type: "open", user: "sue" },
    { type: "create", title: "", users: ["sue"] },
    { type: "invite", room, users: ["abe"] },
    { type: "report", room, message: randomUUID(), reason: "" },
  ]) {
    expect(await backend.answer("rob", request, { ...anybody, onReport() {} })).toMatchObject({ error: forbidden });
  }
  expect(await backend.answer("sue", { type: "block", user: "rob" })).toEqual({});
  expect(await backend.answer("rob", { type: "leave", room })).toEqual({});
});

test("a request from another user's page is refused", async () => {
  const room = await createGroup("wes", ["xia", "yul"]);
  expect(await backend.answer("yul", { type: "leave", room, from: "xia" })).toMatchObject({ error: { code: "unauthorized" } });
  expect(await backend.answer("xia", { type: "leave", room, from: "xia" })).toEqual({});
  expect(await membersOf(room)).toEqual(["wes*", "yul"]);
});

test("erasing hands a group over, and deletes one without other members", async () => {
  const [shared, own] = [await createGroup("sam", ["tia"]), await createGroup("sam", ["tia"])];
  await backend.leave(own, "tia");
  await expect(backend.erase("sam", { adminUrl: url })).rejects.toThrow();
  await backend.erase("sam", { adminUrl });
  await expect.poll(() => membersOf(shared)).toEqual(["tia*"]);
  await expect.poll(() => metaOf(own).catch((error) => error)).toMatchObject({ code: "not_found" });
});

test("an id that signs up again during its erasure gets a second one", async () => {
  const erase = async (): Promise<number> => {
    await backend.erase("hal", { adminUrl });
    return (await callAdmin("GET", "/v1/erasures/~hal")).began;
  };
  const first = await erase();
  expect(await erase()).toBeGreaterThan(first);
});

test("a backend that is set up wrongly throws, instead of answering the user", async () => {
  const request = { type: "block", user: "bob" };
  const wrong = new Backend({ url, user: "site", key: new SigningKey("x".repeat(32), { secret: true }) });
  await expect(wrong.answer("ann", request)).rejects.toMatchObject({ code: "unauthorized" });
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
