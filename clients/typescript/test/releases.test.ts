/** What releases published to npm and stored on devices (docs/testing.md). `npm run check` compares their types with today's. */
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as todaysAi from "@roomkeeper/ai";
import * as todaysBackend from "@roomkeeper/backend";
import * as todaysUi from "@roomkeeper/ui";
import * as todaysText from "@roomkeeper/ui/text";
import { afterAll, beforeAll, describe, expect, inject, it, onTestFinished } from "vitest";
import { WebSocket } from "ws";
import * as today from "../src/index.js";
import { fileStorage } from "../src/node.js";
import { drained, onDisk, Pages, shown, stored } from "./support/browser.js";
import { startNodes } from "./support/cluster.js";
import { newRoom, until } from "./support/data.js";
import { launchChromium } from "./support/launch.js";
import { allReady, logOf, url } from "./support/nodes.js";

const ROOT = join(import.meta.dirname, "../../..");
const RELEASES = join(ROOT, "chaos-tests/tests/releases");
const releasesWith = (name: string) => readdirSync(RELEASES).filter((release) => existsSync(join(RELEASES, release, name)));
const releases = releasesWith("npm");

let pages: Pages;
beforeAll(async () => {
  expect(releases).toEqual(expect.arrayContaining(["89fa779", "62b355e", "c704809", "ef52f7c", "32edbe5"]));
  pages = await Pages.open();
  await allReady();
});
afterAll(() => pages.close());

describe.each(releases)("release %s", (release) => {
  const file = (name: string) => join(RELEASES, release, name);
  const setting = (sdk: unknown) => ({ sdk, options: { url: url(), WebSocket }, key: newRoom() });

  beforeAll(() => {
    const args = ["app", "deploy", file("apps"), "--admin", `127.0.0.1:${inject("port") + 2}`, "--url", url()];
    execFileSync(process.env["ROOMKEEPER_BIN"]!, args);
  });

  it("today's packages have its entry points and exports", async () => {
    const { entries, values }: { entries: Record<string, string[]>; values: object } = await import(file("npm/exports.ts"));
    for (const [name, paths] of Object.entries(entries)) {
      const { exports } = JSON.parse(readFileSync(join(ROOT, "node_modules", name, "package.json"), "utf8"));
      expect(Object.keys(exports), name).toEqual(expect.arrayContaining(paths));
    }
    expect(Object.entries(values).filter(([, value]) => value === undefined)).toEqual([]);
  });

  it("its program and apps run with its bundle", async () => {
    const { run } = await import(file("npm/program.ts"));
    await run(setting(await import(file("npm/client.js"))));
  });

  it("its program and apps run with today's SDK", async () => {
    const { run } = await import(file("npm/program.ts"));
    await run(setting(today));
  });

  it("its bundle works in a room with grants, edits and redactions", async () => {
    const released: typeof today = await import(file("npm/client.js"));
    const [name, options] = [newRoom(), { url: url(), WebSocket }];
    const [ann, bob] = [today.createClient({ ...options, user: "ann" }), released.createClient({ ...options, user: "bob" })];
    onTestFinished(async () => void (await Promise.all([ann.close(), bob.close()])));
    await until(ann, "online");
    await ann.createRoom(name, { access: "granted" });
    const [mine, theirs] = [ann.room(name), bob.room(name)];
    const [edited, redacted] = mine.sendAll(["one", "secret"]);
    mine.redact(redacted!);
    await ann.outbox.drained();
    await mine.grant("bob");

    // That release ignores edits.
    const first = release === "89fa779" ? "one" : "uno";
    const contents = (room: today.Room) => room.getSnapshot().messages.map(({ data, state }) => `${data} ${state}`);
    for (const room of [mine, theirs]) room.subscribe(() => {});
    mine.edit(edited!, "uno");
    mine.send("reply", { ref: edited! });
    await ann.outbox.drained();
    theirs.send("two");
    await expect.poll(() => contents(theirs)).toEqual(stored(first, "reply", "two"));
    await expect.poll(() => contents(mine)).toEqual(stored("uno", "reply", "two"));

    await mine.revoke("bob");
    await expect.poll(theirs.getSnapshot).toMatchObject({ status: "failed", error: { code: "forbidden" } });
    await mine.grant("bob");
    theirs.rejoin();
    theirs.send("three");
    await expect.poll(() => contents(theirs)).toEqual(stored(first, "reply", "two", "three"));
  });

  it("today's SDK opens its folder, and sends what is unsent", async () => {
    const folder = mkdtempSync(join(tmpdir(), "roomkeeper-device-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    cpSync(file("npm/device"), folder, { recursive: true });
    const { open } = await import(file("npm/program.ts"));
    await open({ ...setting(today), key: release }, fileStorage(folder));
  });

  it("today's SDK opens what its bundle stored in IndexedDB", async () => {
    const [person, options] = [await pages.person(), { url: url(), user: "ann", room: newRoom() }];
    const before = await pages.tab(person, { ...options, sdk: `/releases/${release}/npm/client.js` });
    await before.evaluate(() => room.send("online"));
    await expect.poll(() => before.evaluate(() => room.getSnapshot().status)).toBe("live");
    await expect.poll(() => shown(before)).toEqual(stored("online"));
    await before.evaluate(() => {
      client.disconnect();
      room.send("offline");
      return client.close();
    });
    await before.close();

    const after = await pages.tab(person, { ...options, connect: false });
    await expect.poll(() => shown(after)).toEqual([...stored("online"), "offline queued"]);
    await after.evaluate(() => client.connect());
    await expect.poll(() => logOf(options.room)).toEqual(["online", "offline"]);
    await person.close();
  });
});

it.each(releasesWith("npm/typescript/files"))(
  "today's SDK sends the picture that the bundle of %s queued in IndexedDB",
  async (release) => {
    const person = await pages.person();
    onTestFinished(() => person.close());
    const options = { url: url(), user: "ann", room: newRoom() };
    const before = await pages.tab(person, { ...options, connect: false, sdk: `/releases/${release}/npm/client.js` });
    const bytes = await before.evaluate(async () => {
      const canvas = new OffscreenCanvas(960, 600);
      canvas.getContext("2d")!.fillRect(0, 0, 100, 100);
      const data = await canvas.convertToBlob();
      room.send("reply", { ref: room.send("picture", { files: [{ data, name: "square.png" }] }) });
      return [...new Uint8Array(await data.arrayBuffer())];
    });
    await before.waitForFunction(() => client.outbox.getSnapshot().durable && room.getSnapshot().messages[0]?.files?.[0]?.thumbnail);
    await before.evaluate(() => client.close());
    await before.close();

    const after = await pages.tab(person, options);
    await expect.poll(() => shown(after)).toEqual(stored("picture", "reply"));
    const file = await after.evaluate(() => room.getSnapshot().messages[0]!.files![0]!);
    const download = await fetch(`${url()}/v1/rooms/${options.room}/files/${file.id}`);
    expect(file).toMatchObject({ name: "square.png", width: 960, height: 600 });
    expect([...new Uint8Array(await download.arrayBuffer())]).toEqual(bytes);
    expect(await after.evaluate(async (id) => (await createImageBitmap(await room.download(id))).width, file.thumbnail!)).toBe(480);
  },
);

// The entry point `lazy` came with the outbox's transactions.
describe.each(releasesWith("npm/typescript/lazy.d.ts"))("the outbox of release %s in a browser", (release) => {
  async function openReleased() {
    const person = await pages.person();
    onTestFinished(() => person.close());
    const options = { url: url(), user: "ann", room: newRoom() };
    const before = await pages.tab(person, { ...options, connect: false, sdk: `/releases/${release}/npm/client.js` });
    return { person, options, before };
  }

  it("is sent by today's SDK if it is large, and so has a revision", async () => {
    const { person, options, before } = await openReleased();
    const texts = Array.from({ length: 102 }, (_, number) => `message ${number}`);
    for (const some of [texts.slice(0, -1), texts.slice(-1)]) {
      await before.evaluate((some) => some.map((text) => room.send(text)), some);
      await onDisk(before, some.at(-1)!);
    }
    await before.evaluate(() => client.close());
    const keys = await before.evaluate(async () => {
      const open = indexedDB.open("roomkeeper-ann");
      await new Promise((resolve) => (open.onsuccess = resolve));
      const all = open.result.transaction("entries").objectStore("entries").getAllKeys();
      await new Promise((resolve) => (all.onsuccess = resolve));
      return all.result;
    });
    expect(keys).toEqual(expect.arrayContaining(["revision", "journal/checkpoints"]));
    await before.close();

    await drained(await pages.tab(person, options));
    expect(await logOf(options.room)).toEqual(texts);
  });

  it("is replayed by today's SDK from the journal of a page that unloaded", async () => {
    const { options, before } = await openReleased();
    const entries = await before.evaluate(async () => {
      room.send("unsaved");
      dispatchEvent(new Event("pagehide"));
      await Promise.resolve();
      return Object.entries(localStorage);
    });
    expect(entries).toContainEqual([expect.stringContaining(":journal/"), expect.stringContaining("unsaved")]);

    // This browser lacks the page's transaction, as if the unload had aborted it.
    const heir = await pages.person();
    onTestFinished(() => heir.close());
    await heir.addInitScript((entries) => {
      for (const [key, value] of entries) localStorage.setItem(key, value);
    }, entries);
    const after = await pages.tab(heir, options);
    await expect.poll(() => shown(after)).toEqual(stored("unsaved"));
    expect(await logOf(options.room)).toEqual(["unsaved"]);
  });
});

describe.each(releasesWith("npm/backend-program.ts"))("the backend program of release %s", (release) => {
  const load = (name: string) => import(join(RELEASES, release, "npm", name));
  const setting = (writer: unknown) => ({ writer, reader: todaysBackend, url: url(), key: newRoom() });

  it("runs with today's package", async () => {
    const { run } = await load("backend-program.ts");
    await run(setting(todaysBackend));
  });

  it("runs with its bundle, and today's package finds its direct conversation", async () => {
    const { run } = await load("backend-program.ts");
    await run(setting(await load("backend.js")));
  });
});

it.each(releasesWith("npm/ui-program.ts"))(
  "the UI program of release %s runs with today's package, which finds its draft",
  async (release) => {
    const browser = await launchChromium();
    onTestFinished(() => browser.close());
    const setting = { ui: todaysUi, text: todaysText, dist: join(ROOT, "clients/ui/dist"), browser, url: url() };
    const { open, run } = await import(join(RELEASES, release, "npm/ui-program.ts"));
    await run({ ...setting, key: newRoom() });
    await open({ ...setting, key: release }, JSON.parse(readFileSync(join(RELEASES, release, "npm/ui-device.json"), "utf8")));
  },
);

describe.each(releasesWith("npm/ai-program.ts"))("the AI program of release %s", (release) => {
  const load = (name: string) => import(join(RELEASES, release, "npm", name));
  const setting = (writer: unknown) => ({ writer, reader: todaysAi, options: { url: url(), WebSocket }, key: newRoom() });

  it("runs with today's package", async () => {
    const { run } = await load("ai-program.ts");
    await run(setting(todaysAi));
  });

  it("runs with its bundle, and today's package reads that chat", async () => {
    const { run } = await load("ai-program.ts");
    await run(setting(await load("ai.js")));
  });
});

it.each(releasesWith("npm/centrifuge-program.ts"))("the Centrifuge program of release %s runs with its settings", async (release) => {
  const settings = JSON.parse(readFileSync(join(RELEASES, release, "npm/centrifuge.json"), "utf8"));
  const node = await startNodes(1, { ...settings, ROOMKEEPER_CLUSTER_SHARDS: "1" });
  onTestFinished(node.stop);
  const { run } = await import(join(RELEASES, release, "npm/centrifuge-program.ts"));
  await run(`http://127.0.0.1:${node.port}`);
});
