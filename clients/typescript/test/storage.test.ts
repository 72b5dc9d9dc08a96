/** What happens to unsent messages when the disk or the process fails. */
import { spawn } from "node:child_process";
import { appendFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, expect, it } from "vitest";
import { WebSocket } from "ws";
import { createClient, memoryStorage, RoomkeeperError } from "../src/index.js";
import type { Storage } from "../src/index.js";
import { fileStorage } from "../src/node.js";
import { newRoom } from "./support/data.js";
import { logOf, url } from "./support/nodes.js";

const folders: string[] = [];
afterEach(() => {
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true });
});

function newFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "roomkeeper-storage-"));
  folders.push(folder);
  return folder;
}

it("every write that was reported survives SIGKILL", async () => {
  const folder = newFolder();
  // Needs `npm run build`.
  const program = `
    import { fileStorage } from ${JSON.stringify(new URL("../dist/node.js", import.meta.url).href)};
    const storage = fileStorage(${JSON.stringify(folder)});
    for (let n = 0; ; n++) {
      await storage.write([["o/" + String(n).padStart(9, "0"), "x".repeat(n % 5000)], ["last", n]]);
      console.log(n);
    }`;
  const writer = spawn(process.execPath, ["--input-type=module", "--eval", program], { stdio: ["ignore", "pipe", "inherit"] });
  let reported = -1;
  await new Promise<void>((resolve) => {
    writer.stdout.on("data", (text: Buffer) => {
      reported = Number(text.toString().trim().split("\n").at(-1));
      if (reported >= 300) writer.kill("SIGKILL");
    });
    writer.on("close", () => resolve());
  });
  const storage = fileStorage(folder);
  const entries = await storage.read("o/", "o/\uffff");
  expect(entries.length).toBeGreaterThan(reported);
  expect(entries.every(([key, value], n) => key === `o/${String(n).padStart(9, "0")}` && (value as string).length === n % 5000)).toBe(true);
  await storage.close();
});

it("a folder is compacted, and used by one client at a time", async () => {
  const folder = newFolder();
  const storage = fileStorage(folder);
  expect(() => fileStorage(folder)).toThrow("uses the folder already");
  for (let n = 0; n < 40; n++) await storage.write([["a", "x".repeat(100_000)]]);
  await storage.write([["a", undefined], ["b", 1]]);
  await storage.close();
  expect(readFileSync(join(folder, "data.jsonl")).length).toBeLessThan(2_500_000);
  const again = fileStorage(folder);
  expect(await again.read("", "z")).toEqual([["b", 1]]);
  await again.close();
});

it("a folder is used again after a crash, even by a process with the same number", async () => {
  const folder = newFolder();
  writeFileSync(join(folder, "lock"), String(process.pid));
  await fileStorage(folder).close();
});

it("a damaged line is reported, and other messages are sent", async () => {
  const folder = newFolder();
  const name = newRoom();
  const first = createClient({ url: url(), user: "ann", WebSocket, storage: fileStorage(folder), connect: false });
  first.room(name).send("a");
  await expect.poll(() => readFileSync(join(folder, "data.jsonl"), "utf8")).toContain(name);
  await first.close();
  appendFileSync(join(folder, "data.jsonl"), "nonsense\n");
  const second = createClient({ url: url(), user: "ann", WebSocket, storage: fileStorage(folder) });
  await second.outbox.drained();
  expect(await logOf(name)).toEqual(["a"]);
  expect(second.outbox.getSnapshot()).toMatchObject({ durable: true, error: { code: "client_storage_damaged" } });
  await second.close();
});

it("with a full disk messages are sent, and saved as soon as there is space", async () => {
  const disk = memoryStorage();
  let isFull = true;
  const storage: Storage = {
    ...disk,
    durable: true,
    write: (entries) => (isFull ? Promise.reject(Object.assign(new Error("no space"), { code: "ENOSPC" })) : disk.write(entries)),
  };
  const name = newRoom();
  const client = createClient({ url: url(), user: "ann", WebSocket, storage, connect: false });
  client.room(name).send("a");
  await expect.poll(() => client.outbox.getSnapshot()).toMatchObject({ durable: false, error: { code: "client_storage_full" } });
  isFull = false;
  client.room(name).send("b");
  await expect.poll(() => client.outbox.getSnapshot().durable).toBe(true);
  expect((await disk.read("o/", "o/\uffff")).length).toBe(2);
  isFull = true;
  client.connect();
  await client.outbox.drained();
  expect(await logOf(name)).toEqual(["a", "b"]);
  await client.close();
});

it("a message sent before the outbox was read goes behind those in it, though the clock was set back since", async () => {
  const name = newRoom();
  const disk = memoryStorage();
  // A day ahead of this process.
  const time = (Date.now() + 24 * 60 * 60_000).toString(16).padStart(12, "0");
  const id = `${time.slice(0, 8)}-${time.slice(8)}-7000-8000-000000000000`;
  const left = { id, room: name, messages: [{ id, data: "a" }], written: Date.now() };
  await disk.write([[`o/${id}`, left]]);
  const options = { url: url(), user: "ann", WebSocket, storage: disk };
  const first = createClient({ ...options, connect: false });
  first.room(name).send("b");
  first.room(name).sendAll(["c", "d"]);
  const shown = () => first.outbox.getSnapshot().messages.map((message) => message.data);
  await expect.poll(shown).toEqual(["a", "b", "c", "d"]);
  await first.close({ discard: true });
  const second = createClient(options);
  second.room(name).send("e");
  await second.outbox.drained();
  expect(await logOf(name)).toEqual(["a", "b", "c", "d", "e"]);
  await second.close();
});

it("a disk that does not answer is told, and used when it answers again", async () => {
  const name = newRoom();
  const disk = memoryStorage();
  const [old, id] = [newRoom(), "0191d2c4-7a10-7a3e-9d51-1c1f6a0b7e11"];
  await disk.write([[`o/${id}`, { id, room: old, messages: [{ id, data: "left" }], written: Date.now() }]]);
  let answer = () => {};
  const answers = new Promise<void>((resolve) => (answer = resolve));
  const storage: Storage = {
    ...disk,
    durable: true,
    read: (...range) => answers.then(() => disk.read(...range)),
    write: (entries) => answers.then(() => disk.write(entries)),
  };
  const client = createClient({ url: url(), user: "ann", WebSocket, storage });
  client.room(name).send("a");
  await client.outbox.drained();
  expect(await logOf(name)).toEqual(["a"]);
  expect(client.outbox.getSnapshot()).toMatchObject({ durable: false, error: { code: "client_storage" } });
  client.disconnect();
  client.room(name).send("b");
  answer();
  await expect.poll(() => client.outbox.getSnapshot().durable).toBe(true);
  await expect.poll(() => client.outbox.getSnapshot().messages.map((message) => message.data)).toEqual(["left", "b"]);
  await expect.poll(async () => (await disk.read("o/", "o/\uffff")).length).toBe(2);
  client.connect();
  await client.outbox.drained();
  expect([await logOf(old), await logOf(name)]).toEqual([["left"], ["a", "b"]]);
  await client.close();
});

it("a closed client refuses messages, and says so to those who wait for an answer", async () => {
  const client = createClient({ url: url(), user: "ann", WebSocket, connect: false });
  const room = client.room(newRoom());
  const question = room.ask("a");
  const ended = expect(question).rejects.toMatchObject({ code: "client_closed" });
  await client.close({ discard: true });
  await ended;
  for (const send of [() => room.send("b"), () => room.sendAll(["b", "c"])]) expect(send).toThrow(RoomkeeperError);
  const closed = { code: "client_closed", retry: false };
  await expect(room.ask("b")).rejects.toMatchObject(closed);
  await expect(room.signal("b")).rejects.toMatchObject(closed);
  expect(client.outbox.getSnapshot().messages.map((message) => message.data)).toEqual(["a"]);
});
