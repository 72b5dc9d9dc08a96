/** What outlasts a page whose disk is full or hangs. `schedules.test.ts` has the races. */
import { beforeEach, describe, expect, it, vi } from "vitest";
import { createClient, type Storage } from "../src/index.js";
import { setUpdate, updateOf } from "../src/storage/atomic.js";
import { close, disk, page, pass, server, shown, unsent } from "./support/fake-device.js";
import { Refusal } from "./support/fake-room.js";
import { FakeLocalStorage } from "./support/local-storage.js";
import { log, settled, shared } from "./support/with-files.js";

let storage: Storage;
let isFull: boolean;
let window: EventTarget;
/** Disconnects the page of `editWithoutDisk`. */
let disconnect: () => void;

beforeEach(() => {
  const base = shared();
  isFull = false;
  const write: Storage["write"] = async (entries) => {
    if (isFull && entries.some(([, value]) => value)) throw new DOMException("full", "QuotaExceededError");
    await base.write(entries);
  };
  storage = { ...base, write };
  setUpdate(storage, async (prefixes, decide) => {
    const found = await Promise.all(prefixes.map((prefix) => base.read(prefix, `${prefix}\uffff`)));
    await write(decide(found.flat()));
  });
  window = new EventTarget();
  vi.stubGlobal("localStorage", new FakeLocalStorage());
  vi.stubGlobal("document", {});
  vi.stubGlobal("addEventListener", window.addEventListener.bind(window));
  vi.stubGlobal("removeEventListener", window.removeEventListener.bind(window));
});

it.each([1, 150])("a full disk deletes messages while an edit waits, beside %i others", async (count) => {
  const { client, room } = await page({ storage, connect: false });
  const others = Array.from({ length: count }, () => room.send("typo"));
  const redacted = room.send("secret");
  const discarded = room.send("secret");
  await pass();
  isFull = true;
  room.edit(others[0]!, "edited");
  await pass();
  room.redact(redacted);
  expect(await settled(client.outbox.discard(discarded))).toBe(true);
  expect(await disk()).not.toContain("secret");
  expect(unsent(client).at(-1)).toEqual(["edit", "edited", undefined]);
});

it("later pages know of an attempt and a redaction that the disk has refused", async () => {
  const first = await page({ storage, connect: false });
  const id = first.room.send("secret");
  await pass();
  isFull = true;
  server.intercept = (command) => command === "publish" && first.client.disconnect();
  first.client.connect();
  await vi.advanceTimersByTimeAsync(3_000);
  await close(first.client);
  server.intercept = () => {};
  expect(log()).toEqual(["secret"]);

  const second = await page({ storage, connect: false });
  expect(await settled(second.client.outbox.discard(id))).toBe(false);
  second.room.redact(id);
  await close(second.client);

  const { client, room } = await page({ storage });
  await settled(client.outbox.drained());
  expect(shown(room)).toEqual(["(ann)"]);
});

it.each([
  ["has another user", { user: "bob" }],
  ["waits for its token", { token: () => new Promise<string>(() => {}) }],
])("a discard at the unload holds if the next page %s", async (_, next) => {
  const unloading = { ...storage, write: storage.write.bind(storage) };
  let isUnloaded = false;
  setUpdate(unloading, (...call) => (isUnloaded ? Promise.reject(new DOMException("", "AbortError")) : updateOf(storage)!(...call)));
  const first = await page({ storage: unloading, connect: false });
  const id = first.room.send("secret");
  first.room.send("kept");
  await pass();
  isUnloaded = true;
  void first.client.outbox.discard(id);
  window.dispatchEvent(new Event("pagehide"));
  await close(first.client);
  expect(await disk()).toContain("secret");

  const second = createClient({ url: "http://127.0.0.1:9", storage, connect: false, ...next });
  await pass();
  await close(second);
  const { client } = await page({ storage });
  await settled(client.outbox.drained());
  expect(log()).toEqual(["kept"]);
});

/** A page whose disk never answers edits a message of the room. It is left afterwards, unless it `crashes`. */
async function editWithoutDisk(id: string, text: string, { crashes = false } = {}): Promise<void> {
  const hang = () => new Promise<never>(() => {});
  const hanging = { ...storage, read: hang, write: hang };
  setUpdate(hanging, hang);
  const client = createClient({ url: "http://127.0.0.1:9", user: "ann", WebSocket: server.WebSocket, storage: hanging });
  const room = client.room("a");
  room.subscribe(() => {});
  await vi.advanceTimersByTimeAsync(10_000);
  disconnect = client.disconnect;
  room.edit(id, text);
  await pass();
  const journal = () => Object.keys(localStorage).filter((key) => key.includes("journal/"));
  const former = journal();
  void client.close({ discard: true });
  await vi.advanceTimersByTimeAsync(10_000);
  if (crashes) for (const key of journal()) if (!former.includes(key)) localStorage.removeItem(key);
  server.intercept = () => {};
}

function refuse(): never {
  throw new Refusal("invalid");
}

describe.each(["disk", "journal"])("an edit in the %s, and a later one of a page that could not read it", (place) => {
  it.each([
    { outcome: "is acked", intercept: () => {}, text: "third" },
    { outcome: "is stored without an ack", intercept: () => disconnect(), text: "third" },
    { outcome: "is refused", intercept: refuse, text: "second" },
    { outcome: "is lost in a crash", intercept: () => [disconnect(), refuse()], crashes: true, text: "second" },
  ])("leave the text $text if the later one $outcome", async ({ intercept, crashes, text }) => {
    const first = await page({ storage });
    const id = first.room.send("first");
    const other = first.room.send("other");
    await pass();
    first.client.disconnect();
    isFull = place === "journal";
    first.room.edit(id, "second");
    first.room.edit(other, "other, edited");
    await close(first.client);
    isFull = false;

    server.intercept = (command) => command === "edit" && intercept();
    await editWithoutDisk(id, "third", { crashes: crashes === true });
    const { client, room } = await page({ storage });
    await settled(client.outbox.drained());
    await pass();
    expect(shown(room)).toEqual([text, "other, edited"]);
  });
});

it("an edit replaces that of a page without a disk, although the clock was set back", async () => {
  const first = await page({ storage });
  const id = first.room.send("first");
  await pass();
  await close(first.client);
  await editWithoutDisk(id, "second");

  vi.setSystemTime(Date.now() - 3_600_000);
  // A new page does not remember the ids of the last one.
  vi.resetModules();
  const sdk = await import("../src/index.js");
  const client = sdk.createClient({ url: "http://127.0.0.1:9", user: "ann", WebSocket: server.WebSocket, storage });
  const room = client.room("a");
  room.subscribe(() => {});
  await pass();
  room.edit(id, "third");
  await settled(client.outbox.drained());
  await pass();
  expect(shown(room)).toEqual(["third"]);
  await close(client);
});

it("a wipe deletes the journal of its user, and keeps that of another", async () => {
  isFull = true;
  for (const user of ["ann", "bob"]) {
    const { client, room } = await page({ storage, user, connect: false });
    room.send(`text of ${user}`);
    await close(client);
  }
  const { client } = await page({ storage, connect: false });
  expect(unsent(client)).toEqual([[undefined, "text of ann", undefined]]);
  await settled(client.wipe());
  expect(JSON.stringify(localStorage).match(/text of \w+/g)).toEqual(["text of bob"]);
});

it("the content of an application's own storage stays out of localStorage", async () => {
  const { room } = await page({ storage: { ...storage, write: (entries) => storage.write(entries) }, connect: false });
  isFull = true;
  room.send("secret");
  window.dispatchEvent(new Event("pagehide"));
  await pass();
  expect(Object.keys(localStorage)).toEqual([]);
});

it("a damaged record is dropped", async () => {
  localStorage.setItem("tabs:journal/1", "{");
  localStorage.setItem("tabs:journal/2", '[null, {"id": "1", "page": "1", "group": {}}]');
  const { room } = await page({ storage });
  room.send("text");
  await pass();
  expect([log(), Object.keys(localStorage)]).toEqual([["text"], []]);
});
