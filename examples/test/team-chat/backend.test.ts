/** Who may create and enter the team chat's rooms, and whom the backend notifies. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";

import { freePorts } from "../../../tools/launcher.js";
import { Program, repository } from "../support/program.js";
import { BINARY, startChat } from "./start.js";

let chat: Awaited<ReturnType<typeof startChat>>;

beforeAll(async () => {
  chat = await startChat(1);
});
afterAll(() => chat.stop());

const say = (text: string, mentions?: object) => ({ messages: [{ id: crypto.randomUUID(), data: { type: "say", text }, mentions }] });
const open = async (user: string, kind: string, name: string): Promise<string> =>
  (await chat.api(user, `open?kind=${kind}&name=${name}`)).json();
const canRead = async (user: string, room: string) => (await chat.room(user, "GET", `${room}/messages`)).ok;

test("a third user can neither claim nor enter a pair's room, and the pair cannot invite", async () => {
  const room = "team:direct.ann.bob";
  expect((await chat.room("carol", "PUT", room)).status).toBe(403);
  expect((await chat.room("carol", "POST", `${room}/messages`, say("mine"))).status).toBe(404);
  expect([await open("ann", "direct", "bob"), await open("bob", "direct", "ann")]).toEqual([room, room]);
  expect((await chat.api("carol", "open?kind=direct&name=ann.bob")).status).toBe(400);
  expect((await chat.room("ann", "POST", `${room}/grant`, { user: "carol" })).status).toBe(403);
  expect([await canRead("bob", room), await canRead("carol", room)]).toEqual([true, false]);
});

test("anybody joins a public channel, but a private channel's name admits nobody and is not listed", async () => {
  expect(await open("ann", "public", "design")).toBe(await open("bob", "public", "design"));
  const room = await open("ann", "private", "plans");
  expect(await open("bob", "private", "plans")).not.toBe(room);
  expect([await canRead("bob", "team:public.design"), await canRead("bob", room)]).toEqual([true, false]);
  const listed = await fetch(`${chat.origin}/api/channels`, { headers: { "Demo-User": "dan" } });
  expect(await listed.json()).toEqual(["design", "general"]);
});

test("a channel has its description from its creation, and the backend is no member", async () => {
  await chat.api("ann", "open?kind=public&name=style&topic=Colours");
  await chat.api("bob", "open?kind=public&name=style&topic=Other");
  const { value } = await (await chat.room("bob", "GET", "team:public.style/views/~cluster:summary")).json();
  expect(value).toMatchObject({ meta: { title: "style", topic: "Colours" }, members: ["ann", "bob"] });
  expect((await chat.api("ann", `open?kind=public&name=long&topic=${"x".repeat(201)}`)).status).toBe(400);
});

test("a new member has nothing unread, and opening the channel again marks nothing as read", async () => {
  const room = await chat.joinChannel("past", "ann");
  for (const unread of [0, 1]) {
    await chat.post("ann", room, "News");
    await chat.joinChannel("past", "bob");
    expect(await (await chat.room("bob", "GET", `${room}/views/~cluster:summary`)).json()).toMatchObject({ value: { unread } });
  }
});

test("unknown users and unsigned webhooks are refused", async () => {
  expect((await chat.api("team.backend", "token")).status).toBe(401);
  expect((await chat.api("ann", "open?kind=direct&name=nobody")).status).toBe(404);
  expect((await fetch(`${chat.origin}/webhook`, { method: "POST", body: "{}" })).status).toBe(401);
});

test("the demo starts the chat without tokens, prints notifications as plain text, has a bot with a tool, and ends with Ctrl-C", async () => {
  const folder = mkdtempSync(join(tmpdir(), "roomkeeper-demo-"));
  const port = await freePorts();
  const command = `${BINARY} dev --nodes 1 --port ${port} --data ${folder}`;
  const demo = new Program(`exec node examples/team-chat/dist/server/demo.js ${command}`, repository, {
    CHAT_PORT: "0",
    CHAT_NOTIFY_DELAY: "1s",
  });
  onTestFinished(async () => {
    await demo.stop();
    rmSync(folder, { recursive: true });
  });
  await demo.says(/Team chat: /);
  const url = `http://127.0.0.1:${port}/v1/rooms/team:public.general/messages?user=ann`;
  await fetch(url, {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify(say("@bot\n\x1b[2J @dan 2000-01-01", { users: ["dan"] })),
  });
  expect(await demo.says(/Notifying dan: (ann .*)\n/)).toBe("ann mentioned you in #general: @bot [2J @dan 2000-01-01");
  const last = async () => (await (await fetch(`${url}&last=1`)).json()).items[0].data;
  await expect
    .poll(last, { interval: 200 })
    .toMatchObject({ type: "answered", ok: true, text: expect.stringMatching(/^That date is [\d,]+ days ago/) });

  expect(demo.output).not.toContain("Notifying team.backend");

  await demo.stop();
  await demo.ends();
  await expect(fetch(url)).rejects.toThrow();
});
