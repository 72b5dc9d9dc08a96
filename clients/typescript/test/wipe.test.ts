/** A wipe resolves only if the data is gone. `users.test.ts` shows whose data it deletes. */
import { beforeEach, expect, it, vi } from "vitest";
import { createClient, type Storage } from "../src/index.js";
import { close, disk, page, pass, server, storage } from "./support/fake-device.js";
import { shared } from "./support/with-tabs.js";

/** Runs before each request to the disk. */
let before: (request: "read" | "write") => Promise<unknown> | undefined;
let faulty: Storage;

beforeEach(async () => {
  before = () => undefined;
  faulty = {
    ...storage,
    read: async (...range) => {
      await before("read");
      return storage.read(...range);
    },
    write: async (entries) => {
      await before("write");
      await storage.write(entries);
    },
  };
  server.say("secret");
  const { client, room } = await page();
  client.disconnect();
  room.send("secret too");
  await close(client);
  expect((await disk()).match(/secret/g)).toHaveLength(2);
});

/** Resolves with the code of the error, if there is one. */
async function outcome(call: Promise<void>): Promise<unknown> {
  const result = call.catch((error) => error.code);
  await vi.advanceTimersByTimeAsync(60_000);
  return result;
}

it.each([
  ["hangs", "before"],
  ["hangs", "after"],
  ["read", "after"],
  ["write", "before"],
])("a wipe rejects, and can be repeated, with the fault '%s' that begins %s the page loads", async (fault, start) => {
  const { promise: hang, resolve: endHang } = Promise.withResolvers<void>();
  const fail: typeof before = (request) => {
    if (fault === "hangs") return hang;
    return request === fault ? Promise.reject(new Error("broken")) : undefined;
  };
  if (start === "before") before = fail;
  const { client } = await page({ storage: faulty, connect: false });
  before = fail;
  expect(await outcome(client.wipe())).toBe("client_storage");

  before = () => undefined;
  endHang();
  await pass();
  expect(await outcome(client.wipe())).toBeUndefined();
  expect(await disk()).not.toContain("secret");
});

it("a wipe waits longer than other requests, because it reads everything", async () => {
  const read: Storage["read"] = async (from, to, limit) => {
    if (from === "") await new Promise((resolve) => setTimeout(resolve, 10_000));
    return storage.read(from, to, limit);
  };
  const { client } = await page({ storage: { ...storage, read }, connect: false });
  expect(await outcome(client.wipe())).toBeUndefined();
  expect(await disk()).not.toContain("secret");
});

it("a wipe waits for a disk that another tab's wipe keeps busy", async () => {
  const { client } = await page({ storage: faulty, connect: false });
  const free = new Promise((resolve) => setTimeout(resolve, 10_000));
  before = () => free;
  expect(await outcome(client.wipe())).toBeUndefined();
  expect(await disk()).not.toContain("secret");
});

it.each([
  { ms: 10_000, first: undefined },
  { ms: 30_000, first: "client_storage" },
])("a wipe finds its user and their tabs on a disk that first answers after $ms ms", async ({ ms, first }) => {
  const tabs = shared();
  const other = await page({ storage: tabs, token: () => new Promise<string>(() => {}), connect: false });
  const free = new Promise((resolve) => setTimeout(resolve, ms));
  before = () => free;
  const client = createClient({ url: "http://127.0.0.1:9", storage: { ...tabs, ...faulty }, connect: false });
  expect(await outcome(client.wipe())).toBe(first);
  expect(await outcome(client.wipe())).toBeUndefined();
  expect(await disk()).not.toContain("secret");
  expect(other.client.connection.getSnapshot().status).toBe("signed-out");
});

it("a wipe resolves where the browser blocks the storage", async () => {
  before = () => Promise.reject(new DOMException("blocked", "SecurityError"));
  const { client } = await page({ storage: faulty, connect: false });
  expect(await outcome(client.wipe())).toBeUndefined();
});

it("a wipe deletes the data of a closed client", async () => {
  const { client } = await page({ connect: false });
  await close(client);
  expect(await outcome(client.wipe())).toBeUndefined();
  expect(await disk()).not.toContain("secret");
});

it("a wipe rejects if the storage ends with its client, and leaves no timer", async () => {
  const { client } = await page({ storage: faulty, connect: false });
  await close(client);
  before = () => Promise.reject(new Error("closed"));
  expect(await outcome(client.wipe())).toBe("client_storage");
  expect(vi.getTimerCount()).toBe(0);
});

it("a close does not cut a wipe short", async () => {
  const { client } = await page({ storage: faulty, connect: false });
  before = () => new Promise((resolve) => setTimeout(resolve, 10));
  const wiped = client.wipe();
  void client.close();
  expect(await outcome(wiped)).toBeUndefined();
  expect(await disk()).not.toContain("secret");
});
