/** Files and failed writes in each browser's IndexedDB. WebKit's private windows refuse a `Blob`. */
import { beforeAll, describe, expect, it } from "vitest";
import { newRoom } from "../support/data.js";
import { launchChromium, launchFirefox, launchWebKit } from "../support/launch.js";
import { allReady, itemsOf, logOf, url } from "../support/nodes.js";
import { type ScriptedPage, Site } from "../support/site.js";
import type { Options, Program } from "./page.js";

interface Case {
  readonly name: string;
  readonly launch: () => Promise<{ newPage(): Promise<ScriptedPage>; close(): Promise<void> }>;
  readonly form: "Blob" | "base64";
}

const BROWSERS: readonly Case[] = [
  { name: "Chromium", launch: launchChromium, form: "Blob" },
  { name: "Firefox", launch: launchFirefox, form: "Blob" },
  { name: "a normal window of WebKit", launch: () => launchWebKit("normal"), form: "Blob" },
  { name: "a private window of WebKit", launch: () => launchWebKit("private"), form: "base64" },
];

let site: Site<Options, Program>;

beforeAll(async () => {
  site = await Site.serve(new URL("page.ts", import.meta.url));
  await allReady();
  return () => site.close();
});

describe.each(BROWSERS)("in $name", ({ launch, form }) => {
  let page: ScriptedPage;
  const load = (room: string) => site.load(page, { url: url(), room });

  beforeAll(async () => {
    const browser = await launch();
    page = await browser.newPage();
    return () => browser.close();
  });

  it("a file that is called durable arrives after a reload", async () => {
    const room = newRoom();
    const content = "homework ".repeat(10_000);
    const before = await load(room);
    await before.sendFile("attached", content);
    await expect.poll(() => before.outbox()).toEqual({ messages: ["attached queued"], durable: true });
    expect(await before.forms()).toEqual([form]);

    const after = await load(room);
    await after.connect();
    await after.drained();
    expect(await logOf(room)).toEqual(["attached"]);
    const [item] = await itemsOf(room);
    expect(await after.read(item!.files![0]!.id)).toBe(content);
  });

  it("a text that follows a photo arrives after a reload", async () => {
    const room = newRoom();
    const before = await load(room);
    await before.connect();
    await before.sendPhoto("photo");
    await before.drained();
    await before.disconnect();
    await before.send("later");
    await expect.poll(() => before.outbox()).toEqual({ messages: ["later queued"], durable: true });

    const after = await load(room);
    await after.connect();
    await after.drained();
    expect(await itemsOf(room)).toMatchObject([
      { data: "photo", files: [{ width: 800, thumbnail: expect.any(String) }] },
      { data: "later" },
    ]);
  });

  it.each(["request", "clone"] as const)("a write with a failed %s is rejected, and changes nothing", async (failure) => {
    const program = await load(newRoom());
    expect(await program.writeFailing(failure)).toEqual({ status: "rejected", keys: ["taken"] });
  });
});
