/** Which tab sends, and tabs of the previous release beside today's, with a paused clock. */
import { describe, expect, it, onTestFinished, vi } from "vitest";
import type { Client, Storage } from "../src/index.js";
import { page, pass, server, unsent } from "./support/fake-device.js";
import { PREVIOUS_BUNDLE } from "./support/previous-release.js";
import { log, note, settled, shared, until, video } from "./support/with-files.js";

it.each([true, false])("one tab sends, however long it takes; Web Locks: %s", async (hasLocks) => {
  const options = { storage: shared({ hasLocks }) };
  await page(options);
  const { room } = await page(options);
  await page(options);
  server.files.stallAt(0);
  room.send("video", { files: [video()] });
  await until(() => server.files.calls.length >= 2);
  await vi.advanceTimersByTimeAsync(16_000);
  expect(server.files.calls.map(({ method }) => method)).toEqual(["POST", "PATCH"]);
});

it("a tab takes over from one that hears broadcasts but gets nothing from its disk", async () => {
  const storage = shared();
  let thawed = Promise.resolve();
  await page({ storage: { ...storage, read: (...range) => thawed.then(() => storage.read(...range)) } });
  const { room } = await page({ storage });
  let thaw = (): void => {};
  thawed = new Promise((resolve) => (thaw = resolve));
  room.send("text");
  await vi.advanceTimersByTimeAsync(5_100);
  thaw();
  expect(log()).toEqual(["text"]);
});

it.each([
  ["send", ["saved"]],
  ["discard", []],
])("a tab whose disk hangs sends a saved message unless another tab may have taken it back; it missed a %s", async (missed, sent) => {
  const storage = shared();
  let answered = Promise.resolve();
  const other = await page({ storage, connect: false });
  const hanging: Storage = { ...storage, read: (...range) => answered.then(() => storage.read(...range)) };
  const { client, room } = await page({ storage: hanging, connect: false });
  const id = room.send("saved");
  await pass();
  let answer = (): void => {};
  answered = new Promise((resolve) => (answer = resolve));
  if (missed === "send") other.room.send("later");
  else expect(await settled(other.client.outbox.discard(id))).toBe(true);
  await pass();
  client.connect();
  await vi.advanceTimersByTimeAsync(10_000);
  answer();
  expect(log()).toEqual(sent);
});

it("a tab that takes over prepares the pictures that wait", async () => {
  const decode = vi.fn().mockRejectedValue(new Error("cannot decode"));
  vi.stubGlobal("createImageBitmap", decode.mockReturnValueOnce(new Promise(() => {})));
  const options = { storage: shared() };
  const sender = await page(options);
  const { client, room } = await page(options);
  room.send("photo", { files: [{ ...note("pixels"), type: "image/png" }] });
  await until(() => decode.mock.calls.length > 0);
  sender.client.disconnect();
  await settled(client.outbox.drained());
  expect(log()).toEqual(["photo secret.txt"]);
});

it("a tab that does not send gets the answer to its question", async () => {
  const options = { storage: shared({ channelMs: 10 }) };
  await page(options);
  const { room } = await page(options);
  server.respond = (command) => (command === "publish" ? { offsets: [1], answers: ["yes"] } : undefined);
  expect(await settled(room.ask("ready?"))).toBe("yes");
});

it("a page that unloads before its transaction has read saves its changes, and does not repeat them when it returns", async () => {
  const storage = shared({ hasLocks: false });
  const window = new EventTarget();
  vi.stubGlobal("document", {});
  vi.stubGlobal("addEventListener", window.addEventListener.bind(window));
  vi.stubGlobal("removeEventListener", window.removeEventListener.bind(window));
  let resumed = Promise.resolve();
  const read: Storage["read"] = (...range) => resumed.then(() => storage.read(...range));
  const first = await page({ storage: { ...storage, read }, connect: false });
  const secret = first.room.send("secret");
  await pass();

  let resume = (): void => {};
  resumed = new Promise((resolve) => (resume = resolve));
  first.room.redact(secret);
  first.room.send("kept");
  const discarded = first.room.send("discarded");
  await pass();
  window.dispatchEvent(new Event("pagehide"));

  const next = await page({ storage: { ...storage, sharedAs: "without the first page" }, connect: false });
  expect(await settled(next.client.outbox.discard(discarded))).toBe(true);
  resume();
  first.client.connect();
  await settled(first.client.outbox.drained());
  expect(log()).toEqual(["kept"]);
});

describe("beside a tab of the previous release", () => {
  async function releasedTab(storage: Storage, connect: boolean): Promise<Client> {
    const sdk = await import(PREVIOUS_BUNDLE);
    const client: Client = sdk.createClient({ url: "http://127.0.0.1:9", user: "ann", WebSocket: server.WebSocket, storage, connect });
    onTestFinished(() => client.close());
    await pass();
    return client;
  }

  it.each([true, false])("one of them sends for both; the released one: %s", async (isSender) => {
    const storage = shared();
    const released = await releasedTab(storage, isSender);
    const { client, room } = await page({ storage, connect: !isSender });
    released.room("a").send("one");
    await pass();
    room.send("two");
    await pass();
    expect([log(), unsent(client), unsent(released)]).toEqual([["one", "two"], [], []]);
  });

  it("that is offline, messages are taken back", async () => {
    const storage = shared();
    const released = await releasedTab(storage, false);
    const { client, room } = await page({ storage, connect: false });
    const [edited, discarded] = ["secret 1", "secret 2"].map((text) => released.room("a").send(text));
    await pass();
    room.edit(edited!, "one");
    expect(await settled(client.outbox.discard(discarded!))).toBe(true);
    released.connect();
    await pass();
    expect(log()).toEqual(["one"]);
  });
});
