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
      decode.mockImplementationOnce(async () => {
        saved = await storage.read("", "\uffff");
        return new Promise(() => {});
      });
      const client = connect(options);
      if (count === 0) client.room("a").send("photo", { files: [file] });
      await until(() => saved);
      await close(client);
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

  it("tabs that were open when it was sent use up no tries", async () => {
    decode.mockReturnValue(new Promise(() => {}));
    const options = { storage: shared(), connect: false };
    const tabs = Array.from({ length: 5 }, () => connect(options));
    await pass();
    tabs[0]!.room("a").send("photo", { files: [jpeg] });
    await until(() => decode.mock.calls.length === tabs.length);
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
