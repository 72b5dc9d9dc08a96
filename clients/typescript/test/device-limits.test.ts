/** The outbox on a device that runs out of memory or disk space, with a paused clock and a fake room. */
import { beforeEach, describe, expect, it, vi } from "vitest";
import type { Client, Entry, Storage } from "../src/index.js";
import { BYTES, FILE_OUTBOX } from "../src/outbox/group.js";
import { blobWriters } from "../src/storage/blobs.js";
import { close, connect, page, pass, server, shown, storage } from "./support/fake-device.js";
import { Refusal } from "./support/fake-room.js";
import { JPEG } from "./support/photos.js";
import { FakeContext, fileKeys, log, note, pending, settled, shared, until, uploaded } from "./support/with-files.js";

const jpeg = { ...note(), data: JPEG.taken, type: "image/jpeg" };
const decode = vi.fn<() => Promise<unknown>>();
const bitmap = { width: 30, height: 40, close: () => {} };
const isPrepared = (client: Client) => pending(client).at(-1)?.files?.[0]?.thumbnail;
const thumbnail = () => server.files.uploads.get(server.items[0]!.files![0]!.thumbnail!)?.content.toString();

class Canvas {
  getContext = () => new FakeContext();
  convertToBlob = async () => new Blob(["drawn"]);
}

beforeEach(() => {
  decode.mockReset().mockResolvedValue(bitmap);
  vi.stubGlobal("createImageBitmap", decode);
  vi.stubGlobal("OffscreenCanvas", Canvas);
});

describe("a picture that crashes the tab", () => {
  /** Sends a picture and reloads, `crashes` pages in all. Each leaves the disk as it was when the decoding began. */
  async function crash(file: typeof jpeg, crashes: number, options: Parameters<typeof connect>[0] = {}): Promise<void> {
    for (let count = 0; count < crashes; count++) {
      let saved: readonly Entry[] | undefined;
      let releaseLock = (_: unknown): void => {};
      decode.mockImplementationOnce(async () => {
        saved = await storage.read("", "\uffff");
        return new Promise((resolve) => (releaseLock = resolve));
      });
      const client = connect(options);
      if (count === 0) client.room("a").send("photo", { files: [file] });
      await until(() => saved);
      await close(client);
      releaseLock(bitmap);
      await pass();
      await storage.write(saved!);
    }
    decode.mockClear();
  }

  it.each(["online", "offline"])("%s, one that crashes even undecoded is refused, and can be retried", async (state) => {
    const options = { storage: shared(), connect: state === "online" };
    await crash(jpeg, 3, options);
    const groups = await storage.read(FILE_OUTBOX, `${FILE_OUTBOX}\uffff`);
    await storage.write(groups.map(([key, group]) => [key, { ...(group as object), restarts: 4 }]));
    const client = connect(options);
    await until(() => decode.mock.calls.length > 0 || pending(client)[0]?.error);
    expect(decode).not.toHaveBeenCalled();
    expect([pending(client), server.files.calls]).toMatchObject([[{ state: "refused", error: { code: "too_large" } }], []]);
    client.connect();
    client.outbox.retry(pending(client)[0]!.id);
    await settled(client.outbox.drained());
    expect([uploaded(), await fileKeys()]).toEqual([JPEG.cleaned, []]);
  });

  it.each([
    ["a JPEG", jpeg, JPEG.cleaned],
    ["an original JPEG", { ...jpeg, original: true }, JPEG.taken],
  ])("%s is sent without a thumbnail", async (_, file, bytes) => {
    await crash(file, 3);
    await settled(connect().outbox.drained());
    expect(decode).not.toHaveBeenCalled();
    expect([uploaded(), thumbnail()]).toEqual([bytes, undefined]);
  });

  it("the last try can succeed", async () => {
    await crash(jpeg, 2);
    await settled(connect().outbox.drained());
    expect(thumbnail()).toBe("drawn");
  });

  it.each([1, 2])("tabs that are restored together use up one try, after %i interrupted pages", async (crashes) => {
    const options = { storage: shared(), connect: false };
    await crash(jpeg, crashes, options);
    let finish = (_: unknown): void => {};
    decode.mockReturnValue(new Promise((resolve) => (finish = resolve)));
    const tabs = [connect(options)];
    await until(() => decode.mock.calls.length > 0);
    while (tabs.length < 3) tabs.push((await page(options)).client);
    tabs[2]!.connect();
    await pass();
    expect(tabs.map((tab) => pending(tab)[0]!.state)).toEqual(["queued", "queued", "queued"]);
    finish(bitmap);
    await settled(tabs[2]!.outbox.drained());
    expect(thumbnail()).toBe("drawn");
  });

  it("tabs that were open when it was sent use up no tries", async () => {
    decode.mockReturnValue(new Promise(() => {}));
    const options = { storage: shared(), connect: false };
    const tabs = Array.from({ length: 5 }, () => connect(options));
    await pass();
    tabs[0]!.room("a").send("photo", { files: [jpeg] });
    await until(() => decode.mock.calls.length > 0);
    decode.mockResolvedValue(bitmap);
    await settled(connect({ storage: options.storage }).outbox.drained());
    expect(thumbnail()).toBe("drawn");
  });
});

describe("the bound on bytes", () => {
  const large = (size: number, type = "") => Object.defineProperty(new Blob(["x"], { type }), "size", { value: size });
  const full = expect.objectContaining({ code: "client_storage_full" });

  it("counts the original of a photo that waits to be prepared", async () => {
    decode.mockReturnValue(new Promise(() => {}));
    const { room } = await page({ connect: false });
    room.send("photo", { files: [large(3 * 2 ** 30, "image/jpeg")] });
    expect(() => room.send("video", { files: [large(2 * 2 ** 30)] })).toThrow(full);
  });

  it("counts the original of a prepared photo, also after a reload and a retry", async () => {
    const first = await page({ storage: shared(), connect: false });
    const id = first.room.send("photo", { files: [jpeg] });
    const rest = 4 * 2 ** 30 - JPEG.taken.length;
    await until(() => isPrepared(first.client));
    expect(() => first.room.send("video", { files: [large(rest)] })).toThrow(full);
    await close(first.client);
    server.files.bytesMax = 2 ** 32;
    server.intercept = (command) => {
      if (command === "publish") throw new Refusal("invalid");
    };
    const { client, room } = await page();
    await expect(settled(client.outbox.drained())).rejects.toMatchObject({ code: "invalid" });
    client.outbox.retry(id);
    await expect(settled(client.outbox.drained())).rejects.toMatchObject({ code: "invalid" });
    expect(() => room.send("video", { files: [large(rest)] })).toThrow(full);
    await client.outbox.discard(pending(client)[0]!.id);
    room.send("video", { files: [large(rest)] });
  });
});

describe.each([
  ["prepared pictures", ([key, value]: Entry) => value !== undefined && key.startsWith(BYTES) && !key.endsWith("o")],
  ["any change of the message", ([, value]: Entry) => JSON.stringify(value ?? null).includes('"edited"')],
])("an edit while the disk refuses %s", (_, isRefused) => {
  const state = (client: Client) => [pending(client).map(({ data }) => data), client.outbox.getSnapshot().durable];
  let isFull = true;

  function device(base: Storage): Storage {
    isFull = true;
    const write = async (entries: readonly Entry[]) => {
      if (isFull && entries.some(isRefused)) throw new DOMException("full", "QuotaExceededError");
      await base.write(entries);
    };
    blobWriters.add(write);
    return { ...base, durable: true, write };
  }

  it("is reported, and a reload sends the text that it shows", async () => {
    const { client, room } = await page({ storage: device(storage), connect: false });
    let finish = (_: unknown): void => {};
    decode.mockReturnValueOnce(new Promise((resolve) => (finish = resolve)));
    const id = room.send("first", { files: [jpeg] });
    await until(async () => (await fileKeys()).length > 0);
    finish(bitmap);
    await until(() => isPrepared(client));
    room.edit(id, "edited");
    await pass();
    expect([state(client), client.outbox.getSnapshot().error?.code]).toEqual([[["edited"], false], "client_storage_full"]);
    await close(client);
    const next = await page({ connect: false });
    expect(state(next.client)[0]).toEqual(["first"]);
    next.client.connect();
    await settled(next.client.outbox.drained());
    expect(log()).toEqual(["first secret.txt"]);
  });

  it("in a tab that does not send reaches the room", async () => {
    const options = { storage: device(shared()) };
    const sender = await page(options);
    const { client, room } = await page(options);
    const resumed = Promise.withResolvers<undefined>();
    server.files.intercept = () => resumed.promise;
    const id = room.send("first", { files: [jpeg] });
    await until(() => isPrepared(sender.client));
    room.edit(id, "edited");
    await vi.advanceTimersByTimeAsync(6_000);
    expect(shown(room)).toEqual(["edited"]);
    resumed.resolve(undefined);
    await settled(client.outbox.drained());
    await vi.advanceTimersByTimeAsync(6_000);
    expect([shown(sender.room), state(client)]).toEqual([["edited"], [[], true]]);
  });
});

describe("a write that fails in one of several tabs", () => {
  const retries = () => vi.advanceTimersByTimeAsync(12_000);
  const isDurable = (client: Client) => client.outbox.getSnapshot().durable;
  const has = (text: string) => (entry: Entry) => JSON.stringify(entry).includes(text);

  /** Opens a tab whose disk refuses the entries that `disk.refuses` selects. */
  async function tab(base: Storage, isOnline = false) {
    const disk = { refuses: (_: Entry): boolean => false };
    const write = async (entries: readonly Entry[]) => {
      if (entries.some(disk.refuses)) throw new DOMException("full", "QuotaExceededError");
      await base.write(entries);
    };
    blobWriters.add(write);
    return { disk, ...(await page({ storage: { ...base, durable: true, write }, connect: isOnline })) };
  }

  /** The texts that a reload would find. */
  async function saved(): Promise<unknown[]> {
    const { client } = await page({ connect: false });
    const texts = pending(client).map(({ data }) => data);
    await close(client);
    return texts;
  }

  it("leaves the message to its tab, which marks it until it is saved", async () => {
    const base = shared();
    const a = await tab(base);
    const b = await tab(base);
    const marks = (client: Client) => pending(client).map(({ unsaved }) => unsaved);
    a.room.send("small");
    await pass();
    a.disk.refuses = has("large");
    a.room.send("large");
    await retries();
    expect([marks(a.client), isDurable(a.client), shown(b.room)]).toEqual([[undefined, true], false, ["small"]]);
    a.disk.refuses = () => false;
    await retries();
    expect([marks(a.client), isDurable(a.client), shown(b.room)]).toEqual([[undefined, undefined], true, ["small", "large"]]);
  });

  it.each(["edited", "discarded", "sent"])("does not come back after the message was %s", async (end) => {
    const base = shared();
    await tab(base, true);
    const { client, room, disk } = await tab(base);
    disk.refuses = () => true;
    const id = room.send("first");
    await pass();
    if (end === "edited") room.edit(id, "edited");
    else if (end === "discarded") expect(await settled(client.outbox.discard(id))).toBe(true);
    else client.connect();
    await pass();
    disk.refuses = () => false;
    await retries();
    expect([isDurable(client), await saved(), log()]).toEqual([true, [], { edited: ["edited"], discarded: [], sent: ["first"] }[end]]);
  });

  it.each([
    ["another message", has("large"), true, []],
    ["the deletion too", () => true, false, ["regret"]],
  ])("of %s: `discard` tells whether a saved message is gone", async (_, refuses, isDone, left) => {
    const { client, room, disk } = await tab(shared());
    const id = room.send("regret");
    await pass();
    disk.refuses = refuses;
    room.send("large");
    await pass();
    expect([await settled(client.outbox.discard(id)), await saved(), shown(room)]).toEqual([isDone, left, [...left, "large"]]);
  });

  it("of an edit is applied when the disk works again, so the former text is not sent", async () => {
    const { room, disk } = await tab(shared());
    const id = room.send("first");
    await pass();
    disk.refuses = () => true;
    room.edit(id, "edited");
    await pass();
    expect(room.getSnapshot().messages).toMatchObject([{ data: "edited", change: { unsaved: true } }]);
    disk.refuses = () => false;
    await retries();
    expect(await saved()).toEqual(["edited"]);
  });

  it("of an attempt does not keep the message back, and no other tab discards it", async () => {
    const base = shared();
    const a = await tab(base);
    const b = await tab(base);
    const id = a.room.send("text");
    await pass();
    a.disk.refuses = () => true;
    a.client.connect();
    await vi.advanceTimersByTimeAsync(500);
    expect(await settled(b.client.outbox.discard(id))).toBe(false);
    await retries();
    expect([log(), await saved()]).toEqual([["text"], []]);
  });
});
