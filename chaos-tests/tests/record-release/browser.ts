/**
 * Runs a release's bundle in Chromium, and keeps what it stored in IndexedDB and `localStorage`, one file for each kind of content.
 * clients/typescript/test/released-devices.test.ts opens them.
 *
 *     node browser.ts URL BUNDLE FOLDER COMMIT
 */
import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import type { Client, Room } from "@roomkeeper/client";
import { chromium, type Page } from "playwright-core";

/** In the page. */
declare const client: Client;
declare const room: Room;

const [url, bundle, folder, release] = process.argv.slice(2) as [string, string, string, string];

const isSaved = (page: Page) => page.waitForFunction(() => client.outbox.getSnapshot().durable);
const close = (page: Page) => page.evaluate(() => client.close());

/** Each leaves something in Ann's browser. It may return more fields for the file. */
const CONTENTS: Record<string, (page: Page) => Promise<object>> = {
  async cached(page) {
    await page.evaluate(() => client.connect());
    await page.waitForFunction(() => client.connection.getSnapshot().status === "online");
    await page.evaluate(() => room.send("online"));
    await page.waitForFunction(() => room.getSnapshot().status === "live" && room.getSnapshot().messages[0]?.state === "stored");
    const name = await page.evaluate(() => {
      client.disconnect();
      room.send("offline");
      return room.name;
    });
    await close(page);
    return { export: await (await fetch(`${url}/v1/rooms/${name}/export?route=proxy`)).text() };
  },

  async picture(page) {
    const picture = await page.evaluate(async () => {
      const canvas = new OffscreenCanvas(960, 600);
      canvas.getContext("2d")!.fillRect(0, 0, 100, 100);
      const data = await canvas.convertToBlob();
      room.send("reply", { ref: room.send("picture", { files: [{ data, name: "square.png" }] }) });
      return btoa(String.fromCharCode(...new Uint8Array(await data.arrayBuffer())));
    });
    await page.waitForFunction(() => room.getSnapshot().messages[0]?.files?.[0]?.thumbnail);
    await isSaved(page);
    await close(page);
    return { picture };
  },

  /** An outbox gets a revision with the first write after its 100th message. */
  async large(page) {
    const texts = Array.from({ length: 102 }, (_, number) => `message ${number}`);
    for (const some of [texts.slice(0, -1), texts.slice(-1)]) {
      await page.evaluate((some) => some.map((text) => room.send(text)), some);
      while (!JSON.stringify(await readEntries(page)).includes(`"${some.at(-1)}"`)) await page.waitForTimeout(20);
    }
    await close(page);
    return {};
  },

  /** As if the page's unload had aborted its transaction. */
  async journal(page) {
    const localStorage = await page.evaluate(async () => {
      room.send("unsaved");
      dispatchEvent(new Event("pagehide"));
      await Promise.resolve();
      return { ...window.localStorage };
    });
    return { localStorage, entries: [] };
  },
};

/** The database's version and entries. A `Blob` becomes `{ $blob: BASE64, type }`. */
function readEntries(page: Page): Promise<{ version: number; entries: unknown[] }> {
  return page.evaluate(async () => {
    const resultOf = <T>(request: IDBRequest<T>) => new Promise<T>((resolve) => (request.onsuccess = () => resolve(request.result)));
    async function encode(value: unknown): Promise<unknown> {
      if (value instanceof Blob)
        return { $blob: btoa(String.fromCharCode(...new Uint8Array(await value.arrayBuffer()))), type: value.type };
      if (Array.isArray(value)) return Promise.all(value.map(encode));
      if (typeof value !== "object" || value === null) return value;
      if (Object.getPrototypeOf(value) !== Object.prototype) throw new TypeError(`browser.ts cannot keep a ${value.constructor.name}`);
      return Object.fromEntries((await encode(Object.entries(value))) as [string, unknown][]);
    }
    const database = await resultOf(indexedDB.open("roomkeeper-ann"));
    const store = database.transaction("entries").objectStore("entries");
    const [keys, values] = await Promise.all([resultOf(store.getAllKeys()), resultOf(store.getAll())]);
    database.close();
    return { version: database.version, entries: await Promise.all(keys.map((key, at) => encode([key, values[at]]))) };
  });
}

const site = createServer(({ url }, response) => {
  const isBundle = url === "/bundle.js";
  response.setHeader("content-type", isBundle ? "text/javascript" : "text/html").end(isBundle ? readFileSync(bundle) : "");
});
await once(site.listen(0, "127.0.0.1"), "listening");
const executablePath = process.env["CHROMIUM"] ?? "/usr/bin/chromium";
const browser = await chromium.launch({ executablePath, args: ["--no-proxy-server"] });
mkdirSync(folder, { recursive: true });
for (const [content, leave] of Object.entries(CONTENTS)) {
  const page = await browser.newPage();
  page.setDefaultTimeout(120_000);
  await page.goto(`http://127.0.0.1:${(site.address() as AddressInfo).port}`);
  const name = `${content}-${release}`;
  await page.evaluate(`import("/bundle.js").then(({ createClient }) => {
    globalThis.client = createClient({ url: "${url}", user: "ann", connect: false });
    globalThis.room = client.room("${name}");
    room.subscribe(() => {});
  })`);
  const fields = await leave(page);
  const stored = { room: name, localStorage: await page.evaluate(() => ({ ...localStorage })), ...(await readEntries(page)), ...fields };
  writeFileSync(join(folder, `${content}.json`), `${JSON.stringify(stored)}\n`);
  await page.close();
}
await browser.close();
site.close();
