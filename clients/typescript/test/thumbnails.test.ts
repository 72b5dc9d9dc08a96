/** The thumbnails that a device keeps, with a paused clock. */
import { resolveObjectURL } from "node:buffer";
import { expect, it, vi } from "vitest";
import type { Client, Room } from "../src/index.js";
import { close, disk, page, pass, server, storage } from "./support/fake-device.js";
import { settled, until } from "./support/with-files.js";

const isSaved = async (text = "pixels") => (await disk()).includes(btoa(text));

/** Stores a photo of another user. Returns the id of its thumbnail. */
function post(text = "pixels"): string {
  const thumbnail = crypto.randomUUID();
  server.files.uploads.set(thumbnail, { length: text.length, content: Buffer.from(text) });
  server.add({ data: "look", files: [{ id: crypto.randomUUID(), name: "a.jpg", type: "image/jpeg", size: 6, thumbnail }] });
  return thumbnail;
}

async function show(room: Room, id: string) {
  const image = Object.assign(new EventTarget(), { src: "", currentSrc: "", removeAttribute: () => {} });
  const stop = room.showFile(id, image);
  await until(() => image.src);
  return { url: image.src, stop };
}

async function seePhoto() {
  const id = post();
  const opened = await page();
  await show(opened.room, id);
  await until(isSaved);
  return { id, ...opened };
}

const redact = () => server.add({ kind: "redaction", ref: server.items[0]!.id });

it("a thumbnail is downloaded once, and shows offline after a reload", async () => {
  const { id, client } = await seePhoto();
  await close(client);
  const { url, stop } = await show((await page({ connect: false })).room, id);
  expect([await resolveObjectURL(url)!.text(), server.files.calls.length]).toEqual(["pixels", 1]);
  stop();
  expect(resolveObjectURL(url)).toBeUndefined();
});

it.each<[string, (client: Client) => unknown]>([
  ["a redaction", redact],
  ["an erasure", () => server.add({ kind: "erasure", user: server.items[0]!.from })],
  ["retention", () => vi.advanceTimersByTimeAsync(700_000)],
  ["a wipe", (client) => settled(client.wipe())],
  ["the room's deletion", (client) => settled(client.deleteRoom("a"))],
])("%s deletes it", async (_, remove) => {
  server.retainMs = 600_000;
  server.respond = (command) => (command === "delete" ? {} : undefined);
  await remove((await seePhoto()).client);
  await pass();
  expect(await isSaved()).toBe(false);
});

it("one whose message is redacted during its download is not saved", async () => {
  const late = post();
  const other = post("others");
  const { room } = await page();
  server.files.intercept = () => {
    server.files.intercept = () => undefined;
    redact();
    return new Promise((resolve) => setTimeout(resolve, 2_000, new Response("pixels")));
  };
  await show(room, late);
  await show(room, other);
  await until(() => isSaved("others"));
  expect(await isSaved()).toBe(false);
});

it("one that has outlived its message is deleted when the room is loaded", async () => {
  await close((await seePhoto()).client);
  await storage.write([[(await storage.read("m/", "m/\uffff")).at(-1)![0], undefined]]);
  expect(await isSaved()).toBe(true);
  await page({ connect: false });
  expect(await isSaved()).toBe(false);
});

it("a room keeps the newest that fit", async () => {
  const { room } = await page();
  const starts = [..."abcdefg"].map((letter) => letter.repeat(12));
  for (const start of starts) {
    const id = post(start.padEnd(250_000));
    await pass();
    await show(room, id);
    await until(() => isSaved(start));
  }
  expect(await Promise.all(starts.map(isSaved))).toEqual([false, true, true, true, true, true, true]);
});
