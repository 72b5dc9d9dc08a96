/** Messages with files in the outbox, with a paused clock and a fake tus server. */
import { mkdtempSync, openAsBlob, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { pause } from "../src/base/time.js";
import { cleanName } from "../src/files/inputs.js";
import { createClient, type Entry, memoryStorage, type Storage } from "../src/index.js";
import { fileStorage } from "../src/node.js";
import { BYTES, FILE_OUTBOX } from "../src/outbox/group.js";
import { blobWriters } from "../src/storage/blobs.js";
import { close, connect, disk, page, pass, server, storage } from "./support/fake-device.js";
import { refusal } from "./support/fake-files.js";
import { Refusal } from "./support/fake-room.js";
import { JPEG } from "./support/photos.js";
import {
  FakeContext,
  fileKeys,
  log,
  note,
  PIECE,
  pending,
  sentBytes,
  settled,
  shared,
  until,
  uploaded,
  VIDEO,
  video,
} from "./support/with-files.js";

const progress = (client: Parameters<typeof pending>[0]) => pending(client)[0]?.files?.[0]?.progress;
const flow = () => (server.files.intercept = () => undefined);
const storesBytes = (entries: readonly Entry[]) => entries.some(([key, value]) => key.startsWith(BYTES) && value);

function temporaryFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "roomkeeper-files-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

/** A page whose video has got a quarter of the way. */
async function stalled(options: Parameters<typeof page>[0] = {}) {
  const opened = await page(options);
  server.files.stallAt(PIECE);
  const id = opened.room.send("video", { files: [video()] });
  await until(() => server.files.calls.length === 3);
  return { ...opened, id };
}

describe("order", () => {
  it("text overtakes a stalled video, but what refers to the video waits for it", async () => {
    const { client, room, id } = await stalled();
    const reply = room.send("reply", { ref: id });
    room.send("reaction", { ref: reply, unread: false });
    room.send("photo", { files: [note()] });
    room.edit(id, "edited");
    room.send("text");
    await vi.advanceTimersByTimeAsync(31_000);
    expect([log(), progress(client)]).toEqual([["text"], 0.25]);
    flow();
    await settled(client.outbox.drained());
    expect(log()).toEqual(["text", "edited holiday.mp4", "reply", "reaction", "photo secret.txt"]);
    expect([uploaded(1).equals(VIDEO), await fileKeys()]).toEqual([true, []]);
    const file = { id: expect.any(String), name: "holiday.mp4", type: "video/mp4", size: VIDEO.length };
    expect(room.getSnapshot().messages[1]!.files).toEqual([file]);
  });

  it.each([
    [29_000, ["note secret.txt", "text"]],
    [31_000, ["text", "note secret.txt"]],
  ])("text waits for a file, unless its upload makes no progress: for %i ms", async (ms, order) => {
    const { client, room } = await page({ connect: false });
    room.send("note", { files: [note()] });
    room.send("text");
    await vi.advanceTimersByTimeAsync(60_000);
    const answered = pause(ms).then(() => undefined);
    server.files.intercept = () => answered;
    client.connect();
    await vi.advanceTimersByTimeAsync(ms);
    // Reading a `Blob` takes real time, which must not count.
    while (log().length === 0) await vi.advanceTimersByTimeAsync(0);
    await settled(client.outbox.drained());
    expect(log()).toEqual(order);
  });

  it("messages that were written offline arrive in their order, however long a large file takes", async () => {
    const { client, room } = await page({ connect: false });
    room.send("first");
    room.send("video", { files: [{ data: new Uint8Array(2 ** 21), name: "large.bin" }] });
    room.send("last");
    let answer: (() => void) | undefined;
    server.files.intercept = () => new Promise((resolve) => (answer = () => resolve(undefined)));
    client.connect();
    await pass();
    while (log().length < 3) {
      // Reading a `Blob` takes real time, which must not count.
      await vi.advanceTimersByTimeAsync(answer ? 10_000 : 0);
      answer?.();
      answer = undefined;
    }
    expect(log()).toEqual(["first", "video large.bin", "last"]);
  });

  it("a redaction does not wait for an upload", async () => {
    const id = server.add({ from: "ann", data: "regretted" });
    const { room } = await stalled();
    room.send("text");
    room.redact(id);
    await pass();
    expect(server.items.map(({ kind, redacted }) => kind ?? redacted)).toEqual([true, "redaction"]);
  });

  it("the parts of a stream follow its files", async () => {
    const client = connect();
    client
      .room("a")
      .stream("open", { files: [{ data: new Uint8Array(), name: "empty" }] })
      .end("end");
    await settled(client.outbox.drained());
    expect(log()).toEqual(["open empty", "end"]);
  });
});

describe("storage", () => {
  /** As written against a release: it keeps only JSON. */
  const json = (): Storage => ({
    ...storage,
    write: (entries) => storage.write(entries.map(([key, value]) => [key, value && JSON.parse(JSON.stringify(value))])),
  });

  it.each([
    ["memory", () => storage],
    ["a storage of JSON", json],
  ])("in %s, an upload resumes after a reload", async (_, open) => {
    await close((await stalled({ storage: open() })).client);
    flow();
    server.files.calls.length = 0;
    await settled(connect({ storage: open() }).outbox.drained());
    expect([uploaded().equals(VIDEO), sentBytes(), await fileKeys()]).toEqual([true, 3 * PIECE, []]);
  });

  it("a folder keeps the files of a client that closes at once, and loses those that are discarded", async () => {
    vi.useRealTimers();
    const folder = temporaryFolder();
    const first = connect({ storage: fileStorage(folder), connect: false });
    const id = first.room("a").send("note", { files: [note()] });
    const file = pending(first)[0]!.files![0]!.id;
    await first.close();
    const second = connect({ storage: fileStorage(folder), connect: false });
    expect(await (await second.room("a").download(file)).text()).toBe("secret");
    await second.outbox.discard(id);
    await second.close();
    expect(readFileSync(join(folder, "data.jsonl"), "utf8")).not.toContain(btoa("secret"));
    vi.useFakeTimers();
  });

  it("a folder loses the bytes of a stored message", async () => {
    vi.useRealTimers();
    const folder = temporaryFolder();
    const client = connect({ storage: fileStorage(folder) });
    client.room("a").send("note", { files: [note()] });
    await client.outbox.drained();
    await client.close();
    vi.useFakeTimers();
    expect([log(), readFileSync(join(folder, "data.jsonl"), "utf8")]).toEqual([
      ["note secret.txt"],
      expect.not.stringContaining(btoa("secret")),
    ]);
  });

  it("the stored copy is sent if the user has changed the file since", async () => {
    const path = join(temporaryFolder(), "draft.txt");
    writeFileSync(path, "first");
    const copy = async ([key, value]: Entry): Promise<Entry> => {
      const { content } = (value ?? {}) as { content?: Blob };
      return [key, content ? { ...(value as object), content: new Blob([await content.text()]) } : value];
    };
    let copying: Promise<Entry[]> | undefined;
    const write = async (entries: readonly Entry[]) => {
      copying = Promise.all(entries.map(copy));
      await storage.write(await copying);
    };
    blobWriters.add(write);
    const { client, room } = await page({ storage: { ...storage, write }, connect: false });
    room.send("draft", { files: [await openAsBlob(path)] });
    await until(async () => {
      // Reading the file takes real time. If the clock ran meanwhile, the disk would seem to hang.
      await copying;
      return (await fileKeys()).length > 0;
    });
    writeFileSync(path, "the second");
    client.connect();
    await settled(client.outbox.drained());
    expect([pending(client), log()]).toEqual([[], ["draft file"]]);
    expect(String(uploaded())).toBe("first");
  });

  it.each(["QuotaExceededError", "UnknownError"])("a file that the disk refuses with %s does not keep text off it", async (name) => {
    const write = async (entries: readonly Entry[]) => {
      if (storesBytes(entries)) throw new DOMException("refused", name);
      await storage.write(entries);
    };
    const { client, room } = await page({ storage: { ...storage, durable: true, write }, connect: false });
    room.send("note", { files: [note()] });
    await until(() => client.outbox.getSnapshot().error);
    room.send("text");
    await pass();
    expect(client.outbox.getSnapshot().durable).toBe(false);
    await close(client);
    const next = connect();
    await settled(next.outbox.drained());
    expect([log(), pending(next)]).toEqual([["text"], []]);
  });

  it("the outbox is not durable until a file is written", async () => {
    let finishWrite: (() => void) | undefined;
    const write = async (entries: readonly Entry[]) => {
      if (storesBytes(entries)) await new Promise<void>((resolve) => (finishWrite = resolve));
      await storage.write(entries);
    };
    blobWriters.add(write);
    const { client, room } = await page({ storage: { ...storage, durable: true, write }, connect: false });
    const heard: boolean[] = [];
    client.outbox.subscribe(() => heard.push(client.outbox.getSnapshot().durable));
    room.send("note", { files: [note()] });
    await pass();
    const early = [...new Set(heard)];
    finishWrite!();
    await pass();
    expect([early, heard.at(-1), await fileKeys()]).toEqual([[false], true, ["bytes", "group"]]);
  });

  it("a message, its bytes and its reply are written in one transaction", async () => {
    const writes: string[][] = [];
    const write = (entries: readonly Entry[]) => {
      writes.push(entries.map(([key]) => key.slice(0, BYTES.length)).filter((prefix) => prefix.startsWith("o")));
      return storage.write(entries);
    };
    const { room } = await page({ storage: { ...storage, write }, connect: false });
    room.send("reply", { ref: room.send("note", { files: [note()] }) });
    await until(async () => (await fileKeys()).length > 0);
    expect(writes.find((keys) => keys.length > 0)).toEqual([FILE_OUTBOX, FILE_OUTBOX, BYTES]);
  });

  it("a message whose bytes are gone is refused", async () => {
    await close((await stalled()).client);
    await storage.write((await storage.read(BYTES, `${BYTES}\uffff`)).map(([key]) => [key, undefined]));
    const client = connect();
    await expect(settled(client.outbox.drained())).rejects.toMatchObject({ code: "client_storage_damaged" });
    expect([log(), pending(client)[0]!.error?.code]).toEqual([[], "client_storage_damaged"]);
  });

  it("a file that cannot be read is refused, and does not keep other files off a storage of JSON", async () => {
    const { client, room } = await page({ storage: json(), connect: false });
    const gone = Object.assign(new Blob(["gone"]), { arrayBuffer: () => Promise.reject(new DOMException("deleted", "NotFoundError")) });
    room.send("gone", { files: [gone] });
    room.send("note", { files: [note()] });
    await settled(client.close({ discard: true }));
    const next = connect({ storage: json() });
    // Either client may have refused it.
    await settled(Promise.allSettled([next.outbox.drained()]));
    expect([log(), pending(next)[0]?.error?.code]).toEqual([["note secret.txt"], "client_storage_damaged"]);
  });

  it("the outbox has a bound for all files together", async () => {
    const { client, room } = await page({ storage: json(), connect: false });
    const large = (size: number) => Object.defineProperty(new Blob(["x"]), "size", { value: size });
    const id = room.send(1, { files: [large(60 << 20)] });
    expect(() => room.send(2, { files: [large(41 << 20)] })).toThrow(expect.objectContaining({ code: "client_storage_full" }));
    await client.outbox.discard(id);
    room.send(2, { files: [large(41 << 20)] });
  });
});

describe("failures", () => {
  it("after a failure it asks for the offset, and sends no byte twice", async () => {
    const { client, room } = await page();
    const failures = [refusal(503, "unavailable", true), refusal(401, "unauthorized"), new Response("Bad Gateway", { status: 502 })];
    server.files.intercept = (call) => {
      if (call.method !== "PATCH" || failures.length === 0) return undefined;
      server.files.serve(call);
      return failures.shift();
    };
    room.send("video", { files: [video()] });
    await settled(client.outbox.drained());
    expect(server.files.calls.map(({ method }) => method).join(" ")).toBe("POST PATCH HEAD PATCH HEAD PATCH HEAD PATCH");
    expect([uploaded().equals(VIDEO), sentBytes()]).toEqual([true, VIDEO.length]);
  });

  it("pieces grow to 4 MiB, or to what a proxy allows", async () => {
    const { client, room } = await page();
    const largest = async () => {
      server.files.calls.length = 0;
      room.send("large", { files: [new Blob([new Uint8Array(16 << 20)])] });
      await settled(client.outbox.drained());
      return server.files.calls.map(({ body }) => body.length).sort((a, b) => b - a);
    };
    expect((await largest())[0]).toBe(4 << 20);
    server.files.intercept = ({ body }) => (body.length > 1 << 20 ? new Response("<html>", { status: 413 }) : undefined);
    expect([(await largest()).slice(0, 2), log().length]).toEqual([[2 << 20, 1 << 20], 2]);
  });

  it("it continues on the next node, and with a renewed token", async () => {
    server.tokenMs = 20_000;
    let tokens = 0;
    const token = () => `e30.${btoa('{"sub":"ann"}').replaceAll("=", "")}.${++tokens}`;
    const { client } = await stalled({ url: ["http://127.0.0.1:9", "http://127.0.0.1:10"], token });
    server.files.intercept = ({ headers }) => (headers.get("Authorization")!.endsWith(".3") ? undefined : refusal(401, "unauthorized"));
    server.closeSockets(1006, "");
    await settled(client.outbox.drained());
    expect([server.files.calls[2]!.signal.aborted, server.files.calls.at(-1)!.url.port, uploaded().equals(VIDEO)]).toEqual([
      true,
      "10",
      true,
    ]);
  });

  it.each([
    [1, ["note secret.txt"], []],
    [9, [], ["not_found"]],
  ])("a server that loses the upload %i times gets it again, within a bound", async (losses, stored, errors) => {
    const { client, room } = await page();
    server.intercept = (command) => command === "publish" && losses-- > 0 && server.files.uploads.clear();
    room.send("note", { files: [note()] });
    await settled(Promise.allSettled([client.outbox.drained()]));
    expect([log(), pending(client).map(({ error }) => error?.code)]).toEqual([stored, errors]);
  });

  it("an upload that a restore has shortened before the publish is completed", async () => {
    const { client, room } = await page();
    server.intercept = (command) => {
      if (command !== "publish") return;
      server.intercept = () => {};
      for (const upload of server.files.uploads.values()) upload.content = upload.content.subarray(0, PIECE);
    };
    room.send("video", { files: [video()] });
    await settled(client.outbox.drained());
    expect(log()).toEqual(["video holiday.mp4"]);
    expect(uploaded().equals(VIDEO)).toBe(true);
  });

  it("rooms that take no uploads do not hold back another one, and three requests run at a time", async () => {
    const { client, room } = await page();
    let running = 0;
    let most = 0;
    vi.mocked(fetch).mockImplementation(async (address, init) => {
      if (String(address).includes("/rooms/a/")) return server.files.fetch(address, init);
      most = Math.max(most, ++running);
      await pause(100);
      running--;
      return refusal(503, "unavailable", true);
    });
    for (const name of ["b", "c", "d", "e"]) client.room(name).send("note", { files: [note()] });
    room.send("note", { files: [note()] });
    await until(() => log().length > 0 || vi.mocked(fetch).mock.calls.length > 1_000);
    expect([log(), most]).toEqual([["note secret.txt"], 3]);
  });

  it("it follows a restored room, and does not bring back a deleted one", async () => {
    const { client, room } = await stalled();
    client.disconnect();
    flow();
    server.replace({ life: "2-1-1", created: 1, access: "token", lineage: [{ life: "1-1-1", next: 1 }] });
    server.files.uploads.clear();
    client.connect();
    await settled(client.outbox.drained());
    expect(uploaded().equals(VIDEO)).toBe(true);
    server.replace(undefined);
    room.send("note", { files: [note()] });
    await expect(settled(client.outbox.drained())).rejects.toMatchObject({ code: "not_found" });
    expect([server.current, pending(client)[0]!.error?.code]).toEqual([undefined, "not_found"]);
  });

  it("it follows a restore that a later publish has found first", async () => {
    const { client, room } = await page();
    client.disconnect();
    room.send("video", { files: [video()] });
    room.send("text");
    server.replace({ life: "2-1-1", created: 1, access: "token", lineage: [] });
    const answered = Promise.withResolvers<undefined>();
    server.files.intercept = () => answered.promise;
    client.connect();
    await until(() => log().length > 0);
    answered.resolve(undefined);
    await settled(client.outbox.drained());
    expect(log()).toEqual(["text", "video holiday.mp4"]);
  });

  it.each([
    ["invalid", 1],
    ["conflict", 2],
  ])("a retry after %s keeps the bytes, and takes %i uploads in all", async (code, uploads) => {
    const { client, room } = await page();
    server.intercept = (command) => {
      if (command === "publish") throw new Refusal(code);
    };
    const id = room.send("note", { files: [note()] });
    await expect(settled(client.outbox.drained())).rejects.toMatchObject({ code });
    server.intercept = () => {
      throw new Refusal("unavailable", "later", true);
    };
    client.outbox.retry(id);
    await until(() => pending(client)[0]!.state === "sending");
    await close(client);
    server.intercept = () => {};
    await settled(connect().outbox.drained());
    expect([String(uploaded()), sentBytes(), server.files.uploads.size, await fileKeys()]).toEqual(["secret", 6 * uploads, 1, []]);
  });

  it("a file that is too large throws, or is refused without a request if it was written offline", async () => {
    server.files.bytesMax = 5;
    const client = connect();
    client.room("a").send("note", { files: [note()] });
    await expect(settled(client.outbox.drained())).rejects.toMatchObject({ code: "too_large" });
    expect([pending(client)[0]!.error?.code, server.files.calls]).toEqual(["too_large", []]);
    expect(pending(client)[0]!.error).toMatchObject({ cause: "client_file_too_large", file: { index: 0, maxBytes: 5 } });
    expect(() => client.room("a").send("note", { files: [note()] })).toThrow("files[0] has 6 bytes; a file has at most 5");
  });
});

describe("cancelling", () => {
  it.each(["discard", "redact", "wipe"])("%s aborts the upload and deletes the bytes", async (how) => {
    const { client, room, id } = await stalled();
    if (how === "discard") await client.outbox.discard(id);
    if (how === "redact") room.redact(id);
    if (how === "wipe") await settled(client.wipe());
    await pass();
    expect([server.files.calls[2]!.signal.aborted, await fileKeys(), pending(client), log()]).toEqual([true, [], [], []]);
    // A wipe ends the connection first.
    expect(server.files.uploads.size).toBe(how === "wipe" ? 1 : 0);
  });

  describe("a wipe", () => {
    async function wipe(user: string): Promise<void> {
      const options = { url: "http://127.0.0.1:9", user, storage, connect: false };
      await settled(connect(options).wipe());
    }

    it("deletes the files of its user, and keeps those of another", async () => {
      for (const user of ["ann", "bob"]) {
        const client = connect({ user, connect: false });
        client.room("a").send("reply", { ref: client.room("a").send(user, { files: [note(user)] }) });
        await settled(client.close({ discard: true }));
      }
      await wipe("ann");
      expect(await fileKeys()).toEqual(["bytes", "group", "group"]);
      await settled(connect({ user: "bob" }).outbox.drained());
      expect([log(), String(uploaded())]).toEqual([["bob secret.txt", "reply"], "bob"]);
    });

    it("knows whose files were saved before the token arrived", async () => {
      const { promise: token, resolve: signIn } = Promise.withResolvers<string>();
      const client = createClient({ url: "http://127.0.0.1:9", storage, token: () => token, WebSocket: server.WebSocket });
      server.intercept = (command, fields) => command === "hello" && Object.assign(fields, { user: "ann" });
      server.files.stallAt(0);
      client.room("a").send("note", { files: [note()] });
      await until(async () => (await fileKeys()).length > 0);
      signIn(`e30.${btoa('{"sub":"ann"}').replaceAll("=", "")}.1`);
      await until(() => server.files.calls.length > 0);
      await settled(client.close({ discard: true }));
      await wipe("bob");
      expect(await fileKeys()).toEqual(["bytes", "group"]);
      await wipe("ann");
      expect(await fileKeys()).toEqual([]);
    });

    it("leaves the files of an unknown writer to the user who has retried them", async () => {
      const unknown = createClient({ url: "http://127.0.0.1:9", storage, connect: false });
      const id = unknown.room("a").send("note", { files: [note()] });
      await settled(unknown.close({ discard: true }));
      const { client } = await page({ connect: false });
      client.outbox.retry(id);
      await settled(client.close({ discard: true }));
      await wipe("bob");
      expect(await fileKeys()).toEqual(["bytes", "group"]);
    });
  });
});

describe("tabs", () => {
  it("all tabs show the progress, and the next one continues the upload", async () => {
    const options = { storage: shared() };
    const first = await page(options);
    const second = await stalled(options);
    await pass();
    expect([progress(first.client), progress(second.client)]).toEqual([0.25, 0.25]);
    flow();
    await close(first.client);
    await settled(second.client.outbox.drained());
    expect([log(), uploaded().equals(VIDEO), await fileKeys()]).toEqual([["video holiday.mp4"], true, []]);
  });

  it("a file that the disk has refused is sent by its own tab, which then reports no error", async () => {
    const write = async (entries: readonly Entry[]) => {
      if (storesBytes(entries)) throw new DOMException("full", "QuotaExceededError");
      await storage.write(entries);
    };
    const options = { storage: { ...shared(), write } };
    await page(options);
    const client = connect(options);
    await pass();
    client.room("a").send("note", { files: [note()] });
    await settled(client.outbox.drained());
    await vi.advanceTimersByTimeAsync(10_000);
    expect([log(), client.outbox.getSnapshot().error]).toEqual([["note secret.txt"], undefined]);
  });

  it("a file that the disk has refused can be retried from a tab that does not send", async () => {
    const write = async (entries: readonly Entry[]) => {
      if (storesBytes(entries)) throw new DOMException("full", "QuotaExceededError");
      await storage.write(entries);
    };
    const options = { storage: { ...shared(), write } };
    await page(options);
    const { client, room } = await page(options);
    server.files.intercept = () => refusal(403, "forbidden");
    const id = room.send("note", { files: [note()] });
    await expect(settled(client.outbox.drained())).rejects.toMatchObject({ code: "forbidden" });
    flow();
    client.outbox.retry(id);
    await settled(client.outbox.drained());
    expect([log(), pending(client)]).toEqual([["note secret.txt"], []]);
  });

  it("a tab that does not send can discard a file that is still being written", async () => {
    const options = { storage: shared() };
    await page(options);
    const { client, room } = await page(options);
    server.files.stallAt(0);
    const isDiscarded = await settled(client.outbox.discard(room.send("note", { files: [note()] })));
    expect([isDiscarded, pending(client), await fileKeys()]).toEqual([true, [], []]);
  });

  it("a redaction that follows at once takes the message back, also from a tab that does not send", async () => {
    const options = { storage: shared() };
    await page(options);
    const { client, room } = await page(options);
    room.redact(room.send("note", { files: [note()] }));
    await settled(client.outbox.drained());
    expect([log(), pending(client), await fileKeys()]).toEqual([[], [], []]);
  });
});

describe("descriptions", () => {
  it.each([
    ["C:\\photos/a\r\n\u202e\ud800.jpg", "a____.jpg"],
    ["photos/..", "file"],
    ["", "file"],
    [`${"é".repeat(200)}.jpg`, `${"é".repeat(125)}.jpg`],
  ])("the name %j is cleaned", (name, cleaned) => expect(cleanName(name)).toBe(cleaned));

  it("types are cleaned, and bad input throws", async () => {
    const { client, room } = await page({ connect: false });
    const files = [{ ...note(), type: "Text/Plain; charset=utf-8" }, { ...note(), type: "tëxt" }, new Blob([])];
    const id = room.send({}, { files });
    expect(pending(client)[0]!.files!.map(({ type }) => type)).toEqual([
      "text/plain",
      "application/octet-stream",
      "application/octet-stream",
    ]);
    expect(() => room.send({}, { files: ["photo.jpg" as never] })).toThrow("files[0]: expected a File");
    expect(() => room.send({}, { files: video() as never })).toThrow("files: expected an array");
    expect(() => room.send({}, { files: Array(11).fill(note()) })).toThrow("at most 10");
    expect(() => room.send({}, { files, ref: id, unread: false })).toThrow("a reaction");
    expect(() => room.sendAll([1, 2], { files })).toThrow("one message");
    expect(() => client.room("b", { together: true }).send({}, { files })).toThrow("together");
    await expect(room.claim(id, {}, { files })).rejects.toThrow("a claim");
  });
});

describe("pictures", () => {
  const jpeg = { ...note(), data: JPEG.taken, type: "image/jpeg" };
  const text = (id = "") => server.files.uploads.get(id)?.content.toString();
  const sent = () => server.items[0]!.files!.map(({ id, width, thumbnail }) => [text(id), width, text(thumbnail)]);
  const PREPARED = [String(JPEG.cleaned), 1_200, "image/jpeg 360x480"];
  const decode = vi.fn<(blob: Blob) => Promise<unknown>>();

  class Canvas {
    constructor(
      readonly width: number,
      readonly height: number,
    ) {}
    getContext = () => new FakeContext();
    convertToBlob = async ({ type }: { type: string }) => new Blob([`${type} ${this.width}x${this.height}`], { type });
  }

  beforeEach(() => {
    decode.mockReset().mockImplementation(async (blob) => {
      if ((await blob.text()) === "broken") throw new DOMException("cannot decode", "InvalidStateError");
      return { width: 1_200, height: 1_600, close: () => {} };
    });
    vi.stubGlobal("createImageBitmap", decode);
    vi.stubGlobal("OffscreenCanvas", Canvas);
  });

  /** The next decoding lasts until the test calls the result. */
  function holdDecoding(): () => void {
    const { promise, resolve } = Promise.withResolvers();
    decode.mockReturnValueOnce(promise);
    return () => resolve({ width: 30, height: 40, close: () => {} });
  }

  it("a reload while a photo is prepared loses nothing, and keeps the order", async () => {
    const finish = holdDecoding();
    const { client, room } = await page({ connect: false });
    room.send("reply", { ref: room.send("photo", { files: [jpeg] }) });
    room.send("note", { files: [note()] });
    await pass();
    const saved = await storage.read("", "\uffff");
    finish();
    await settled(client.close({ discard: true }));
    const reloaded = memoryStorage();
    await reloaded.write(saved);
    await settled(connect({ storage: reloaded }).outbox.drained());
    expect(log()).toEqual(["photo secret.txt", "reply", "note secret.txt"]);
    expect([sent(), await fileKeys(reloaded)]).toEqual([[PREPARED], []]);
  });

  it("a photo is prepared offline, and only once", async () => {
    const { client, room } = await page({ storage: shared(), connect: false });
    room.send("photo", { files: [jpeg] });
    await until(() => pending(client)[0]!.files![0]!.thumbnail);
    await close(client);
    await settled(connect().outbox.drained());
    expect([sent(), decode.mock.calls.length]).toEqual([[PREPARED], 1]);
  });

  it("a tab that finishes late does not change what another tab has prepared", async () => {
    const options = { storage: shared() };
    const finish = holdDecoding();
    const late = await page({ ...options, connect: false });
    late.room.send("photo", { files: [jpeg] });
    await pass();
    server.files.stallAt(0);
    const { client } = await page(options);
    await until(() => server.files.calls.length === 2);
    await close(client);
    finish();
    await pass();
    flow();
    late.client.connect();
    await settled(late.client.outbox.drained());
    expect([sent(), await fileKeys()]).toEqual([[PREPARED], []]);
  });

  it("a photo that is prepared again gives the same message", async () => {
    const finish = holdDecoding();
    const { client, room } = await page({ connect: false });
    room.send("photo", { files: [jpeg] });
    await pass();
    const saved = await storage.read("", "\uffff");
    await close(client);
    finish();
    const published: string[] = [];
    server.intercept = (command, fields) => command === "publish" && published.push(JSON.stringify(fields.messages));
    for (let pages = 0; pages < 2; pages++) {
      const reloaded = memoryStorage();
      await reloaded.write(saved);
      await settled(connect({ storage: reloaded }).outbox.drained());
    }
    expect([published, log()]).toEqual([[published[0], published[0]], ["photo secret.txt"]]);
  });

  it("a photo that is discarded while it is prepared leaves nothing", async () => {
    const finish = holdDecoding();
    const { client, room } = await page();
    const id = room.send("photo", { files: [jpeg] });
    await pass();
    await client.outbox.discard(id);
    finish();
    await pass();
    expect([log(), pending(client), await fileKeys()]).toEqual([[], [], []]);
  });

  it.each(["before", "after"])("a discard whose write comes just %s that of another tab's prepared photo is final", async (when) => {
    let last = Promise.resolve();
    const write = (entries: readonly Entry[]) => (last = last.then(() => pause(100)).then(() => storage.write(entries)));
    blobWriters.add(write);
    const options = { storage: { ...shared(), write }, connect: false };
    const finish = holdDecoding();
    holdDecoding();
    const { room } = await page(options);
    const { client } = await page(options);
    const id = room.send("photo", { files: [jpeg] });
    await pass();
    if (when === "after") {
      finish();
      await vi.advanceTimersByTimeAsync(10);
    }
    const discarded = client.outbox.discard(id);
    finish();
    expect([await settled(discarded), pending(client), await fileKeys()]).toEqual([true, [], []]);
  });

  it("the retry after a conflict does not upload the original", async () => {
    server.files.intercept = () => refusal(409, "conflict");
    const { client, room } = await page();
    const id = room.send("photo", { files: [jpeg] });
    await expect(settled(client.outbox.drained())).rejects.toMatchObject({ code: "conflict" });
    flow();
    client.outbox.retry(id);
    await settled(client.outbox.drained());
    expect(sent()).toEqual([PREPARED]);
  });

  it("the retry of a photo that was refused before it was prepared does not upload the original", async () => {
    const finish = holdDecoding();
    const first = createClient({ url: "http://127.0.0.1:9", storage, connect: false });
    const id = first.room("a").send("photo", { files: [jpeg] });
    await until(() => decode.mock.calls.length > 0);
    await settled(first.close({ discard: true }));
    finish();
    const { client } = await page();
    client.outbox.retry(id);
    await settled(client.outbox.drained());
    expect(sent()).toEqual([PREPARED]);
  });

  it("pictures get a size and a thumbnail, and lose their metadata whatever their label", async () => {
    const { client, room } = await page();
    room.send(
      {},
      {
        files: [
          jpeg,
          { ...jpeg, original: true },
          { ...jpeg, type: "image/png" },
          { ...note("pixels"), type: "image/bmp" },
          { ...jpeg, ...note("broken") },
        ],
      },
    );
    await settled(client.outbox.drained());
    expect(sent()).toEqual([
      PREPARED,
      [String(JPEG.taken), 1_200, "image/jpeg 360x480"],
      PREPARED,
      ["pixels", 1_200, "image/webp 360x480"],
      ["broken", undefined, undefined],
    ]);
  });

  it("the sender's device keeps the thumbnail that it has shown", async () => {
    const { client, room } = await page({ storage: shared(), connect: false });
    room.send({}, { files: [jpeg] });
    await until(() => pending(client)[0]!.files![0]!.thumbnail);
    await settled(room.fileUrl(pending(client)[0]!.files![0]!.thumbnail!));
    client.connect();
    await settled(client.outbox.drained());
    await expect.poll(disk).toContain(btoa("image/jpeg 360x480"));
  });

  it("a canvas that gives noise draws no thumbnail", async () => {
    vi.spyOn(FakeContext.prototype, "getImageData").mockReturnValueOnce({ data: [201, 7, 93, 255] });
    const { client, room } = await page();
    room.send({}, { files: [jpeg] });
    await settled(client.outbox.drained());
    expect(sent()).toEqual([[String(JPEG.cleaned), 1_200, undefined]]);
  });

  it.each([
    ["", "image/jpeg"],
    ["application/x-scan", "application/x-scan"],
  ])("without a decoder, a photo of type '%s' is cleaned, and sent as %s", async (type, stored) => {
    vi.stubGlobal("createImageBitmap", undefined);
    const { client, room } = await page();
    expect([await client.mayKeepLocation({ ...jpeg, type }), await client.mayKeepLocation(video())]).toEqual([false, true]);
    room.send({}, { files: [{ ...jpeg, type }] });
    await settled(client.outbox.drained());
    expect([uploaded(), server.items[0]!.files![0]!.type]).toEqual([JPEG.cleaned, stored]);
  });
});
