/** The entry point with dynamic imports. */
import { beforeEach, expect, it, onTestFinished, vi } from "vitest";
import { type Client, createClient } from "../src/lazy.js";
import { page, pass, server, storage } from "./support/fake-device.js";
import { fileKeys, log, note, pending, settled, shared, until } from "./support/with-files.js";

const site = { requests: 0, isDown: true };
vi.doMock("../src/web/file-code.js", (original) => {
  site.requests++;
  if (site.isDown) throw new TypeError("Failed to fetch dynamically imported module");
  return original();
});

beforeEach(() => {
  site.requests = 0;
});

function open(connect: boolean, disk = storage): Client {
  const client = createClient({ url: "http://127.0.0.1:9", user: "ann", WebSocket: server.WebSocket, storage: disk, connect });
  onTestFinished(() => client.close({ discard: true }));
  return client;
}

it("a tab that cannot load the code for files leaves them to another tab", async () => {
  const disk = shared();
  open(true, disk);
  await until(() => site.requests > 0);
  const { client, room } = await page({ storage: disk });
  room.send("file", { files: [note("text")] });
  await settled(client.outbox.drained());
  expect(log()).toEqual(["file secret.txt"]);
});

it("a photo is attached offline without the code for files, and waits until that code has loaded", async () => {
  const decode = vi.fn().mockRejectedValue(new Error("cannot decode"));
  vi.stubGlobal("createImageBitmap", decode);
  const client = open(false);
  const room = client.room("a");
  room.send("photo", { files: [{ ...note("exif"), type: "image/jpeg" }] });
  room.send("text");
  await pass();
  const shown = await room.download(pending(client)[0]!.files![0]!.id);
  expect([await shown.text(), await fileKeys(), site.requests]).toEqual(["exif", ["bytes", "group"], 0]);

  client.connect();
  await until(() => pending(client)[0]!.error && log().length > 0);
  expect([log(), pending(client), server.files.calls]).toMatchObject([["text"], [{ state: "queued" }], []]);

  site.isDown = false;
  await settled(client.outbox.drained());
  expect([log(), decode.mock.calls.length]).toEqual([["text", "photo secret.txt"], 1]);
});

it("a consumer loads its code, and can be closed before that", async () => {
  const client = open(false);
  const early = client.room("a").consume("early");
  const ended = early[Symbol.asyncIterator]().next();
  early.close();
  expect(await ended).toMatchObject({ done: true });

  server.say("one");
  server.intercept = (command, fields) => command === "join" && Object.assign(fields, { from: { offset: 1 } });
  client.connect();
  const consumer = client.room("a").consume("worker");
  const items = consumer[Symbol.asyncIterator]();
  expect(await settled(items.next())).toMatchObject({ value: { data: "one" } });
  await settled(consumer.commit(1));
  consumer.close();
  expect([server.commits, await items.next()]).toMatchObject([[1], { done: true }]);
});
