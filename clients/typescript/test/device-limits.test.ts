/** The outbox on a device that runs out of memory or disk space, with a paused clock and a fake room. */
import { beforeEach, describe, expect, it, vi } from "vitest";
import { blobWriters } from "../src/files/bytes.js";
import { BYTES } from "../src/group.js";
import type { Client, Entry, Storage } from "../src/index.js";
import { close, connect, page, pass, server, storage } from "./support/fake-device.js";
import { fileKeys, log, note, pending, settled, shared, until, uploaded } from "./support/with-files.js";

const jpeg = { ...note("exif"), type: "image/jpeg" };
const decode = vi.fn<() => Promise<unknown>>();
const bitmap = { width: 30, height: 40, close: () => {} };
const isPrepared = (client: Client) => pending(client).at(-1)?.files?.[0]?.thumbnail;

class Canvas {
  getContext = () => ({ drawImage: () => {} });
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

  it.each(["online", "offline"])("%s, a JPEG is refused with its metadata unsent, and can be retried", async (state) => {
    const options = { storage: shared(), connect: state === "online" };
    await crash(jpeg, 3, options);
    const client = connect(options);
    await until(() => decode.mock.calls.length > 0 || pending(client)[0]?.error);
    expect(decode).not.toHaveBeenCalled();
    expect([pending(client), server.files.calls]).toMatchObject([[{ state: "refused", error: { code: "too_large" } }], []]);
    client.connect();
    client.outbox.retry(pending(client)[0]!.id);
    await settled(client.outbox.drained());
    expect([String(uploaded()), await fileKeys()]).toEqual(["drawn", []]);
  });

  it.each([
    ["a PNG", { ...jpeg, type: "image/png" }],
    ["an original JPEG", { ...jpeg, original: true }],
  ])("%s is sent without a thumbnail", async (_, file) => {
    await crash(file, 3);
    await settled(connect().outbox.drained());
    expect(decode).not.toHaveBeenCalled();
    expect([String(uploaded()), server.items[0]!.files![0]!.thumbnail]).toEqual(["exif", undefined]);
  });

  it("the last try can succeed", async () => {
    await crash(jpeg, 2);
    await settled(connect().outbox.drained());
    expect(String(uploaded())).toBe("drawn");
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
    expect(String(uploaded())).toBe("drawn");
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
    expect(String(uploaded())).toBe("drawn");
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
    const id = first.room.send("photo", { files: [large(3 * 2 ** 30, "image/jpeg")] });
    await until(() => isPrepared(first.client));
    expect(() => first.room.send("video", { files: [large(2 * 2 ** 30)] })).toThrow(full);
    await close(first.client);
    server.files.bytesMax = 2 ** 32;
    server.features.pop();
    const { client, room } = await page();
    await settled(client.outbox.drained());
    client.outbox.retry(id);
    await settled(client.outbox.drained());
    expect(() => room.send("video", { files: [large(2 * 2 ** 30)] })).toThrow(full);
    await client.outbox.discard(pending(client)[0]!.id);
    room.send("video", { files: [large(2 * 2 ** 30)] });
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

  it.each(["the disk has room", "the message is sent"])("is reported in a tab that does not send, until %s", async (end) => {
    const options = { storage: device(shared()) };
    await page(options);
    const { client, room } = await page(options);
    let resume = (): void => {};
    const resumed = new Promise<undefined>((resolve) => (resume = () => resolve(undefined)));
    server.files.intercept = () => resumed;
    const id = room.send("first", { files: [jpeg] });
    await until(() => isPrepared(client));
    room.edit(id, "edited");
    await vi.advanceTimersByTimeAsync(6_000);
    expect(state(client)).toEqual([["edited"], false]);
    if (end === "the disk has room") {
      isFull = false;
      await vi.advanceTimersByTimeAsync(6_000);
      expect(state(client)).toEqual([["edited"], true]);
    }
    resume();
    await settled(client.outbox.drained());
    expect([log(), state(client)]).toEqual([["edited secret.txt"], [[], true]]);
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

  it.each(["offline", "sending"])("is repeated by another tab after the %s one was closed", async (state) => {
    const base = shared();
    const a = await tab(base, state === "sending");
    const b = await tab(base);
    server.files.intercept = () => new Promise(() => {});
    const id = a.room.send("first", { files: [note()] });
    await pass();
    a.disk.refuses = b.disk.refuses = has("edited");
    a.room.edit(id, "edited");
    await retries();
    await close(a.client);
    expect(isDurable(b.client)).toBe(false);
    b.disk.refuses = () => false;
    await retries();
    expect([isDurable(b.client), await saved()]).toEqual([true, ["edited"]]);
  });

  it("of a file is not hidden by the saving of its thumbnail", async () => {
    const base = shared();
    const b = await tab(base, true);
    const a = await tab(base, true);
    server.files.intercept = () => new Promise(() => {});
    a.disk.refuses = b.disk.refuses = ([key, value]) => value !== undefined && key.startsWith(BYTES) && key.endsWith("o");
    a.room.send("photo", { files: [{ ...jpeg, type: "image/png" }] });
    await until(() => isPrepared(a.client));
    await retries();
    expect(isDurable(b.client)).toBe(false);
    await close(a.client);
    b.disk.refuses = () => false;
    await retries();
    expect([isDurable(b.client), (await fileKeys()).sort()]).toEqual([true, ["bytes", "bytes", "group"]]);
  });

  it("is still reported when a third tab recovers", async () => {
    const base = shared();
    const a = await tab(base);
    const b = await tab(base);
    const c = await tab(base);
    a.disk.refuses = b.disk.refuses = has("large");
    c.disk.refuses = () => true;
    c.room.send("small");
    a.room.send("large");
    await pass();
    c.disk.refuses = has("large");
    await retries();
    expect([isDurable(b.client), (await saved()).includes("large")]).toEqual([false, false]);
  });

  it.each(["edited", "discarded", "sent"])("does not come back after the message was %s", async (end) => {
    const base = shared();
    const a = await tab(base);
    const b = await tab(base);
    a.disk.refuses = has("first");
    const id = a.room.send("first");
    await pass();
    if (end === "edited") b.room.edit(id, "edited");
    else if (end === "discarded") await settled(b.client.outbox.discard(id));
    else b.client.connect();
    await pass();
    a.disk.refuses = () => false;
    await retries();
    expect([isDurable(a.client), isDurable(b.client), await saved()]).toEqual([true, true, end === "edited" ? ["edited"] : []]);
  });

  it("of a deletion does not have another tab load the discarded message", async () => {
    const base = shared();
    const a = await tab(base);
    const b = await tab(base);
    const id = b.room.send("regret");
    await pass();
    a.disk.refuses = b.disk.refuses = has("large");
    b.room.send("large");
    await retries();
    await settled(b.client.outbox.discard(id));
    a.disk.refuses = () => false;
    await retries();
    expect(pending(a.client).map(({ data }) => data)).toEqual(["large"]);
  });

  it("of a prepared picture leaves the original on disk, which the next page sends", async () => {
    const base = shared();
    const b = await tab(base, true);
    const a = await tab(base, true);
    server.files.intercept = () => new Promise(() => {});
    const isBytes = ([key, value]: Entry) => value !== undefined && key.startsWith(BYTES);
    a.disk.refuses = b.disk.refuses = isBytes;
    a.room.send("photo", { files: [jpeg] });
    await until(() => isPrepared(a.client));
    a.disk.refuses = b.disk.refuses = (entry) => isBytes(entry) && !entry[0].endsWith("o");
    await retries();
    await close(a.client);
    await close(b.client);
    server.files.intercept = () => undefined;
    await settled((await tab(base, true)).client.outbox.drained());
    expect(log()).toEqual(["photo secret.txt"]);
  });

  describe("a frozen tab's late announcement does not bring back", () => {
    /** Has `a` send the texts, and `b` take the last one back. Returns what the tabs and a reload have after `a`'s news came again. */
    async function takeBack(texts: string[], act: (b: Awaited<ReturnType<typeof tab>>, id: string) => unknown) {
      const base = shared();
      const [a, b, c] = [await tab(base), await tab(base), await tab(base)];
      const told = vi.spyOn(BroadcastChannel.prototype, "postMessage");
      const ids = a.room.sendAll(texts);
      await pass();
      const at = told.mock.calls.findIndex(([news]) => news.groups?.length > 0);
      await act(b, ids.at(-1)!);
      await pass();
      (told.mock.contexts[at] as BroadcastChannel).postMessage(told.mock.calls[at]![0]);
      await pass();
      b.disk.refuses = () => false;
      await retries();
      const shown = [a, b, c].flatMap(({ client }) => pending(client).map(({ data }) => data));
      return [...new Set([...shown, ...(await saved())])];
    }

    it("a discarded message whose deletion the disk has refused", async () => {
      const left = await takeBack(["regret"], (b, id) => {
        b.disk.refuses = ([, value]) => value === undefined;
        return settled(b.client.outbox.discard(id));
      });
      expect(left).toEqual([]);
    });

    it("a message that was discarded in a tab that has closed", async () => {
      const left = await takeBack(["regret"], async (b, id) => {
        await settled(b.client.outbox.discard(id));
        await close(b.client);
      });
      expect(left).toEqual([]);
    });

    it.each([[["regret"]], [["keep", "regret"]]])("the redacted last message of %j", async (texts) => {
      expect(await takeBack(texts, (b, id) => b.room.redact(id))).toEqual(texts.slice(0, -1));
    });
  });
});
