/** Edits, redactions and revocations in memory, in the outbox and on the device, against a fake node. */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { createClient, memoryStorage } from "../src/index.js";
import { fileStorage } from "../src/node.js";
import { close, connect, disk, filler, page, pass, server, shown, storage, unsent } from "./support/fake-device.js";
import { noGrant, Refusal } from "./support/fake-room.js";

describe("reading", () => {
  it("a message has the content of its latest edit, also if it is loaded after the edit", async () => {
    const [first, second] = server.say("one", "two");
    const { room } = await page();
    const untouched = room.getSnapshot().messages[1];
    for (const content of ["uno", "eins"]) server.add({ kind: "edit", ref: first!, content });
    await pass();
    expect(room.getSnapshot().messages).toMatchObject([{ id: first, data: "eins", edited: server.items[3]!.time }, { id: second }]);
    expect(room.getSnapshot().messages[1]).toBe(untouched);

    const later = (await page({ storage: memoryStorage() })).room;
    await Promise.all([later.loadOlder(), pass()]);
    expect(shown(later)).toEqual(["eins", "two"]);
  });

  it("only messages count as unread, whether or not they are loaded", async () => {
    const [id] = server.say("one");
    server.add({ data: "like", ref: id!, unread: false });
    server.add({ kind: "edit", ref: id!, content: "uno" });
    server.add({ kind: "grant", user: "eve", actions: ["subscribe"] });
    server.add({ kind: "of tomorrow", data: "unknown" });
    server.say("two");
    const { room } = await page();
    expect(room.getSnapshot()).toMatchObject({ unread: 2, accessChanges: [{ kind: "grant", user: "eve", from: "bob", offset: 4 }] });
    await Promise.all([room.loadOlder(), pass()]);
    expect(room.getSnapshot()).toMatchObject({ unread: 2, messages: [{ data: "uno" }, { ref: id, unread: false }, { data: "two" }] });
  });
});

describe("redacted content", () => {
  it("leaves memory and the device with its edits, also if only the device has the message", async () => {
    const { client } = await page();
    const [old] = server.say("secret");
    server.add({ kind: "edit", ref: old!, content: "secret, edited" });
    const [, , recent] = server.say("a", "b", "secret too");
    await pass();
    await close(client);
    expect(await disk()).toContain("secret, edited");

    for (const ref of [old!, recent!]) server.add({ kind: "redaction", ref });
    const { room } = await page();
    expect(room.getSnapshot().items.at(-1)).toMatchObject({ kind: "gap", id: recent, first: 5, redacted: { from: "bob", own: false } });
    expect(await disk()).not.toContain("secret");
    await room.loadOlder();
    expect(shown(room)).toEqual(["(bob)", "a", "b", "(bob)"]);
  });

  it("of an erased user goes, but not what an app or the user sends afterwards", async () => {
    const { room } = await page();
    const [id] = server.say("secret");
    server.add({ kind: "edit", ref: id!, from: "moderator", content: "secret, edited" });
    server.add({ data: "of an app", via: "room" });
    server.add({ data: "of eve", from: "eve" });
    await pass();
    server.add({ kind: "erasure", user: "bob", from: "operator" });
    server.say("new");
    await pass();
    expect(shown(room)).toEqual(["(bob)", "of an app", "of eve", "new"]);
    expect(await disk()).not.toContain("secret");
  });

  it.each<[string, () => void]>([
    ["retention has deleted the redaction", () => (server.first = server.items.length)],
    ["the client skips ahead", () => filler(1_100)],
  ])("goes although %s", async (_, hide) => {
    const [id] = server.say("secret");
    const { client, room } = await page();
    client.disconnect();
    filler(5);
    server.add({ kind: "redaction", ref: id! });
    filler(5);
    hide();
    client.connect();
    await pass();
    expect(room.getSnapshot().status).toBe("live");
    expect(JSON.stringify(room.getSnapshot()) + (await disk())).not.toContain("secret");
  });

  it("does not return with a page that was read before the redaction", async () => {
    const [id] = server.say("secret", "a", "b", "c");
    const { room } = await page();
    server.historyMs = 500;
    const loaded = room.loadOlder();
    await vi.advanceTimersByTimeAsync(100);
    server.add({ kind: "redaction", ref: id! });
    await Promise.all([loaded, pass()]);
    expect(shown(room)).toEqual(["(bob)", "a", "b", "c"]);
    expect(await disk()).not.toContain("secret");
  });

  it("goes from a cache in which an older client has stored the redaction without its target", async () => {
    const [id] = server.say("secret");
    const before = { ...server.items[0] };
    server.add({ kind: "redaction", ref: id! });
    const { kind, ref, ...blank } = server.items[1]!;
    await storage.write([
      ["r/a", { life: "1-1-1", user: "ann", read: 0 }],
      ["m/a/0000000000000001", before],
      ["m/a/0000000000000002", blank],
    ]);
    const { client, room } = await page({ connect: false });
    expect(shown(room)[0]).toBe("secret");
    client.connect();
    await pass();
    expect(shown(room)).toEqual(["(bob)"]);
    expect(await disk()).not.toContain("secret");
  });

  it("leaves the outbox's edits of it, which are refused", async () => {
    const { client, room } = await page();
    const id = room.send("secret");
    await pass();
    client.disconnect();
    room.edit(id, "secret, edited");
    server.add({ kind: "redaction", ref: id });
    await pass();
    client.connect();
    await pass();
    expect([shown(room), unsent(client)]).toEqual([["(ann)"], [["edit", null, "gone"]]]);
    expect(await disk()).not.toContain("secret");
  });

  it("leaves the device when a client that has not opened the room sends the redaction", async () => {
    const { client, room } = await page();
    const id = room.send("secret");
    await pass();
    client.disconnect();
    room.redact(id);
    await close(client);
    connect();
    await pass();
    expect(await disk()).not.toContain("secret");
  });

  it("leaves the file of a Node.js client", async () => {
    vi.useRealTimers();
    const folder = mkdtempSync(join(tmpdir(), "roomkeeper-edits-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const file = () => readFileSync(join(folder, "data.jsonl"), "utf8");
    const client = createClient({ url: "http://127.0.0.1:9", user: "ann", WebSocket: server.WebSocket, storage: fileStorage(folder) });
    client.room("a").subscribe(() => {});
    const id = client.room("a").send("secret");
    await client.outbox.drained();
    expect(file()).toContain("secret");
    server.add({ kind: "redaction", ref: id });
    await expect.poll(file).not.toContain("secret");
    await client.close();
  });
});

describe("the outbox", () => {
  it("shows unsent changes at once, and sends them in order after a reload", async () => {
    const offline = await page();
    const [kept, dropped] = ["one", "two"].map(offline.room.send);
    await pass();
    offline.client.disconnect();
    offline.room.edit(kept!, "uno");
    offline.room.edit(kept!, "eins");
    offline.room.redact(dropped!);
    offline.room.send("like", { ref: kept!, unread: false });
    expect(shown(offline.room)).toEqual(["eins", "(ann)", "like"]);
    await close(offline.client);
    // Stored outboxes have changes under another prefix than plain messages.
    expect(await storage.read("o/", "o/\uffff")).toEqual([]);

    const { client, room } = await page();
    expect(server.items.map(({ kind, ref }) => [kind, ref])).toEqual([
      [undefined, undefined],
      [undefined, undefined],
      ["edit", kept],
      ["edit", kept],
      ["redaction", dropped],
      [undefined, kept],
    ]);
    await Promise.all([room.loadOlder(), pass()]);
    expect([shown(room), unsent(client), server.items[5]!.unread]).toEqual([["eins", "(ann)", "like"], [], false]);
  });

  it("rolls back a refused change, and sends what follows it", async () => {
    const [first, second] = server.say("one", "two");
    const { client, room } = await page();
    room.edit(first!, "mine");
    const redaction = room.redact(second!);
    room.send("three");
    expect(shown(room)).toEqual(["mine", "(bob)", "three"]);
    await pass();
    const change = { state: "refused", error: { code: "forbidden" } };
    expect(room.getSnapshot().messages).toMatchObject([{ data: "one", change }, { data: "two", change }, { state: "stored" }]);
    await client.outbox.discard(redaction);
    expect(room.getSnapshot().messages[1]).not.toHaveProperty("change");
  });

  it("sends an edit after its retried target, and discards it with that", async () => {
    const { client, room } = await page();
    server.intercept = (command) => {
      if (command === "publish") throw new Refusal("forbidden");
    };
    const [retried, discarded] = ["one", "two"].map(room.send);
    await pass();
    server.intercept = () => {};
    client.disconnect();
    // After this retry, the changes wait behind their targets: an earlier attempt may have stored those.
    for (const id of [retried!, discarded!]) client.outbox.retry(id);
    room.edit(retried!, "uno");
    room.edit(discarded!, "dos");
    await client.outbox.discard(discarded!);
    client.connect();
    await pass();
    expect([shown(room), unsent(client)]).toEqual([["uno"], []]);
  });

  it("refuses ids that are not UUIDs at once", async () => {
    const { client, room } = await page();
    expect(() => room.edit("7", "text")).toThrow(`id: "7" is not a UUID; pass a message's id`);
    expect(() => room.send("text", { ref: "" })).toThrow(TypeError);
    expect(unsent(client)).toEqual([]);
  });
});

it("an edit that has waited says when it was written, by the server's clock", async () => {
  const [id] = server.say("one");
  server.clockMs = 3_600_000;
  const { client, room } = await page();
  client.disconnect();
  // Ids ascend, so those of earlier tests may be ahead of this test's clock.
  await vi.advanceTimersByTimeAsync(600_000);
  const written = Date.now() + server.clockMs;
  room.edit(id!, "offline");
  await vi.advanceTimersByTimeAsync(60_000);
  const sent: unknown[] = [];
  server.intercept = (command, { messages }) => {
    if (command !== "edit") return;
    sent.push(Reflect.get(messages![0]!, "sent"));
    throw new Refusal("conflict");
  };
  client.connect();
  await pass();
  expect([sent, shown(room)]).toEqual([[expect.closeTo(written, -3)], ["one"]]);
  expect(unsent(client).map(([, , code]) => code)).toEqual(["conflict"]);
});

it("a device asks only once whether a closed room has grants", async () => {
  await close((await page()).client);
  server.intercept = (command) => {
    if (command === "grants") throw new Refusal("bad_request");
  };
  for (let visits = 0; visits < 2; visits++) {
    connect();
    await pass();
  }
  expect(server.commands.filter((command) => command === "grants" || command === "history")).toEqual(["history", "grants"]);
});

describe("a refusal for lack of a grant", () => {
  const refuse = (...commands: string[]) => {
    server.intercept = (command, { room }) => {
      if (room === "a" && commands.includes(command)) throw noGrant();
    };
  };

  it("of a publish keeps the room of a user who may still read it", async () => {
    server.say("one");
    const { client, room } = await page();
    refuse("publish");
    room.send("two");
    await pass();
    expect([room.getSnapshot().status, shown(room), unsent(client)]).toEqual(["live", ["one", "two"], [[undefined, "two", "forbidden"]]]);
  });

  it("of a join deletes the room from the device, until a later join succeeds", async () => {
    server.say("secret");
    const { room } = await page();
    refuse("join", "commit");
    server.move();
    await pass();
    expect(room.getSnapshot()).toMatchObject({ status: "failed", revoked: true, items: [], error: { code: "forbidden" } });
    expect(await disk()).not.toMatch(/secret|1-1-1/);
    refuse();
    room.rejoin();
    await pass();
    expect([room.getSnapshot().status, room.getSnapshot().revoked, shown(room)]).toEqual(["live", undefined, ["secret"]]);
  });
});
