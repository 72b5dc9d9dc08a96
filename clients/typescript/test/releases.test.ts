/** Programs that follow the previous release's manual (docs/testing.md). `npm run check` compiles them against today's types. */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import * as todaysAi from "@roomkeeper/ai";
import * as todaysBackend from "@roomkeeper/backend";
import * as todaysPush from "@roomkeeper/backend/push";
import * as todaysUi from "@roomkeeper/ui";
import * as todaysText from "@roomkeeper/ui/text";
import { beforeAll, describe, expect, inject, it, onTestFinished } from "vitest";
import { WebSocket } from "ws";
import * as today from "../src/index.js";
import { stored } from "./support/browser.js";
import { startNodes } from "./support/cluster.js";
import { newRoom, until } from "./support/data.js";
import { launchChromium } from "./support/launch.js";
import { allReady, url } from "./support/nodes.js";
import { PREVIOUS_RELEASE } from "./support/previous-release.js";

const ROOT = join(import.meta.dirname, "../../..");
const load = (name: string) => import(join(PREVIOUS_RELEASE, "npm", name));
const readJson = (...path: string[]) => JSON.parse(readFileSync(join(...path), "utf8"));

async function startNode(settings: Record<string, string>): Promise<string> {
  const node = await startNodes(1, { ...settings, ROOMKEEPER_CLUSTER_SHARDS: "1" });
  onTestFinished(node.stop);
  return `http://127.0.0.1:${node.port}`;
}

beforeAll(async () => {
  await allReady();
  const args = ["app", "deploy", join(PREVIOUS_RELEASE, "apps"), "--admin", `127.0.0.1:${inject("port") + 2}`, "--url", url()];
  execFileSync(process.env["ROOMKEEPER_BIN"]!, args);
});

it.each(Object.entries<string[]>(readJson(PREVIOUS_RELEASE, "npm/exports.json")))("%s has its documented exports", async (entry, names) => {
  const [scope, name, ...path] = entry.split("/") as [string, string];
  expect(Object.keys(readJson(ROOT, "node_modules", scope, name, "package.json").exports)).toContain([".", ...path].join("/"));
  if (names.length > 0) expect(Object.keys(await import(entry))).toEqual(expect.arrayContaining(names));
});

describe("the client's program and apps", () => {
  const setting = (sdk: unknown) => ({ sdk, options: { url: url(), WebSocket }, key: newRoom() });

  it("run with the release's bundle", async () => (await load("program.ts")).run(setting(await load("client.js"))));

  it("run with today's SDK", async () => (await load("program.ts")).run(setting(today)));
});

it("the release's bundle works beside today's SDK in a room with grants, edits and redactions", async () => {
  const released: typeof today = await load("client.js");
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

  const contents = (room: today.Room) => room.getSnapshot().messages.map(({ data, state }) => `${data} ${state}`);
  for (const room of [mine, theirs]) room.subscribe(() => {});
  mine.edit(edited!, "uno");
  mine.send("reply", { ref: edited! });
  await ann.outbox.drained();
  theirs.send("two");
  await expect.poll(() => contents(theirs)).toEqual(stored("uno", "reply", "two"));
  await expect.poll(() => contents(mine)).toEqual(stored("uno", "reply", "two"));

  await mine.revoke("bob");
  await expect.poll(theirs.getSnapshot).toMatchObject({ status: "failed", error: { code: "forbidden" } });
  await mine.grant("bob");
  theirs.rejoin();
  theirs.send("three");
  await expect.poll(() => contents(theirs)).toEqual(stored("uno", "reply", "two", "three"));
});

describe("the backend's program", () => {
  const reader = { ...todaysBackend, ...todaysPush };

  async function runWith(writer: unknown): Promise<void> {
    const { run, SECRET } = await load("backend-program.ts");
    await run({ writer, reader, url: await startNode({ ROOMKEEPER_AUTH_KEYS: "main HS256 env:TOKEN_KEY", TOKEN_KEY: SECRET }), key: "a" });
  }

  it("runs with today's package", () => runWith(reader));

  it("runs with the release's bundle, and today's package finds its conversations, blocks and devices", async () =>
    runWith(await load("backend.js")));
});

describe("the UI's program", () => {
  async function setting(key: string) {
    const browser = await launchChromium();
    onTestFinished(() => browser.close());
    return { ui: todaysUi, text: todaysText, dist: join(ROOT, "clients/ui/dist"), browser, url: url(), key };
  }

  it("runs with today's package", async () => (await load("ui-program.ts")).run(await setting(newRoom())));

  it.each(["32edbe5", "d685c47"])("finds the draft that release %s stored", async (release) => {
    const entries = readJson(PREVIOUS_RELEASE, "..", release, "device-ts/chat.json");
    await (await load("ui-program.ts")).open(await setting(release), entries);
  });
});

describe("the AI's program", () => {
  const setting = (writer: unknown) => ({ writer, reader: todaysAi, options: { url: url(), WebSocket }, key: newRoom() });

  it("runs with today's package", async () => (await load("ai-program.ts")).run(setting(todaysAi)));

  it("runs with the release's bundle, and today's package reads that chat", async () =>
    (await load("ai-program.ts")).run(setting(await load("ai.js"))));
});

it("the Centrifuge program runs with its settings", async () =>
  (await load("centrifuge-program.ts")).run(await startNode(readJson(PREVIOUS_RELEASE, "npm/centrifuge.json"))));
