/** Chromium with pages that have a client each. */
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import type { Browser, BrowserContext, Page } from "playwright-core";
import { expect } from "vitest";
import type { Client, ClientOptions, Room } from "../../src/index.js";
import { launchChromium } from "./launch.js";
import { PREVIOUS_BUNDLE } from "./previous-release.js";

declare global {
  /** In the pages: a client, its room, and the module. */
  var client: Client;
  var room: Room;
}

const PAGE = `<!doctype html><title>test</title><script type="module">
  const { room, sdk = "/index.js", ...options } = JSON.parse(decodeURIComponent(location.hash.slice(1)));
  const { createClient } = await import(sdk);
  globalThis.client = createClient(options);
  globalThis.room = client.room(room);
  globalThis.room.subscribe(() => {});
</script>`;

/** Waits until a message that `ann` sees would survive the page: it is written a moment later. */
export const onDisk = (page: Page, text: string) =>
  expect
    .poll(() =>
      page.evaluate(async (text) => {
        const open = indexedDB.open("roomkeeper-ann");
        await new Promise((resolve) => (open.onsuccess = resolve));
        const all = open.result.transaction("entries").objectStore("entries").getAll();
        await new Promise((resolve) => (all.onsuccess = resolve));
        open.result.close();
        return JSON.stringify(all.result).includes(JSON.stringify(text));
      }, text),
    )
    .toBe(true);

/** Content and state of everything that a page shows. */
export const shown = (page: Page) => page.evaluate(() => room.getSnapshot().messages.map(({ data, state }) => `${String(data)} ${state}`));
export const stored = (...data: unknown[]) => data.map((one) => `${String(one)} stored`);
export async function drained(page: Page): Promise<void> {
  // The page imports its SDK after it has loaded.
  await page.waitForFunction(() => globalThis.room !== undefined);
  await page.evaluate(() => client.outbox.drained());
}

export class Pages {
  private constructor(
    private readonly browser: Browser,
    private readonly server: ReturnType<typeof createServer>,
  ) {}

  static async open(): Promise<Pages> {
    const server = createServer((request, response) => {
      if (request.url === "/") return void response.setHeader("content-type", "text/html").end(PAGE);
      if (request.url === "/blank") return void response.setHeader("content-type", "text/html").end();
      readFile(request.url === "/previous.js" ? PREVIOUS_BUNDLE : new URL(`../../dist${request.url}`, import.meta.url)).then(
        (file) => response.setHeader("content-type", "text/javascript").end(file),
        () => response.writeHead(404).end(),
      );
    });
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    return new Pages(await launchChromium(), server);
  }

  /** A person's browser: its tabs share what is stored. */
  async person(): Promise<BrowserContext> {
    const person = await this.browser.newContext();
    // The test's own limit ends a wait that hangs.
    person.setDefaultTimeout(0);
    return person;
  }

  /** A page of the same site, without a client. */
  async blank(person: BrowserContext): Promise<Page> {
    const page = await person.newPage();
    await page.goto(`http://127.0.0.1:${(this.server.address() as AddressInfo).port}/blank`);
    return page;
  }

  /** With the `sdk` "/previous.js", the page runs the previous release's bundle. */
  async tab(person: BrowserContext, options: ClientOptions & { room: string; sdk?: string }): Promise<Page> {
    const { port } = this.server.address() as AddressInfo;
    const page = await person.newPage();
    await page.goto(`http://127.0.0.1:${port}/#${encodeURIComponent(JSON.stringify(options))}`);
    await page.waitForFunction(() => globalThis.room !== undefined);
    return page;
  }

  async close(): Promise<void> {
    await this.browser.close();
    this.server.close();
  }
}
