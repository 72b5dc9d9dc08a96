/** Today's SDK opens what every release stored on a device, and sends what is unsent (docs/testing.md). */
import { cpSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { WebSocket } from "ws";
import { type Client, createClient, type Message, type Readable, type Room, type Storage, type WindowMessage } from "../src/index.js";
import { messengerOf } from "../src/messenger.js";
import { fileStorage } from "../src/node.js";
import { drained, Pages, shown, stored } from "./support/browser.js";
import { allReady, logOf, url } from "./support/nodes.js";

/** The commits of 0.2, which brought this SDK, and of every later release. */
const RELEASES = { "0.2": "89fa779", "0.3": "62b355e", "0.4": "c704809", "0.5": "ef52f7c", "0.6": "32edbe5", "0.7": "d685c47" } as const;
type Release = keyof typeof RELEASES;

const since = (first: Release) => (Object.keys(RELEASES) as Release[]).slice(Object.keys(RELEASES).indexOf(first));
const fixture = (release: Release, name: string) =>
  join(import.meta.dirname, "../../../chaos-tests/tests/releases", RELEASES[release], "device-ts", name);

/** Gives the cluster a room that a device has cached. */
async function importRoom(name: string, body: string): Promise<void> {
  const response = await fetch(`${url()}/v1/rooms/${name}/import?replace=true`, { method: "POST", body });
  expect(response.status, await response.text()).toBe(200);
}

beforeAll(allReady);

describe("a folder", () => {
  function copyOf(release: Release, name = "folder"): Storage {
    const folder = mkdtempSync(join(tmpdir(), "roomkeeper-device-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    cpSync(fixture(release, name), folder, { recursive: true });
    return fileStorage(folder);
  }

  function open(user: string, storage?: Storage): Client {
    const client = createClient({ url: url(), WebSocket, user, ...(storage && { storage, connect: false }) });
    onTestFinished(() => client.close({ discard: true }));
    return client;
  }

  /** The folders of 0.4 and 0.5 have an export of their room. */
  async function importFrom(storage: Storage, name: string): Promise<void> {
    const [entry] = await storage.read("~export", "~export~");
    await importRoom(name, String(entry?.[1]));
  }

  function poll<T>(readable: Readable<T>, part: (snapshot: T) => unknown = (snapshot) => snapshot) {
    onTestFinished(readable.subscribe(() => {}));
    return expect.poll(() => part(readable.getSnapshot()));
  }

  const contents = (room: Room) => poll(room, ({ messages }) => messages.map(({ data, state }) => `${String(data)} ${state}`));

  function expectDurable(client: Client): void {
    const { durable, error } = client.outbox.getSnapshot();
    expect([durable, error]).toEqual([true, undefined]);
  }

  it("of 0.2 keeps a read mark, a refusal and the ids of unsent messages", async () => {
    const key = RELEASES["0.2"];
    const ann = open("ann", copyOf("0.2"));
    await poll(ann.outbox, ({ messages }) => messages.map(({ room, data, state, error }) => [room, data, error?.code ?? state])).toEqual([
      ["poll:device", "no vote", "invalid"],
      [`seen-${key}`, "reply", "queued"],
      [`unsent-${key}`, "grüße", "queued"],
      [`unsent-${key}`, 1, "queued"],
      [`unsent-${key}`, 2, "queued"],
      [`together-${key}`, "together", "queued"],
    ]);
    expectDurable(ann);
    const { messages } = ann.outbox.getSnapshot();
    const seen = ann.room(`seen-${key}`);
    await contents(seen).toEqual([...stored("mine", "read", "unread"), "reply queued"]);
    await poll(seen).toMatchObject({ unread: 1 });
    // The room was on the release's cluster.
    expect(await ann.outbox.discard(messages[1]!.id)).toBe(true);

    ann.connect();
    await ann.outbox.drained();
    const sent = messages.slice(2, 5).map(({ id, data }) => ({ id, data, from: "ann" }));
    await poll(open("bob").room(`unsent-${key}`)).toMatchObject({ messages: sent });
    expect(await logOf(`together-${key}`)).toEqual(["together"]);
  });

  it("of 0.3 keeps the grants, edits, redactions and reactions of two users", async () => {
    const key = RELEASES["0.3"];
    const written = [
      { data: "uno", state: "stored", edited: expect.anything() },
      { data: "reaction", state: "stored", ref: expect.any(String), unread: false },
    ];
    const storage = copyOf("0.3");
    // A client closes its storage, which Bob still needs.
    const ann = open("ann", { ...storage, close: async () => {} });
    const actions = ["send", "send", "edit", "redact", "send"];
    await poll(ann.outbox, ({ messages }) => messages.map(({ action }) => action ?? "send")).toEqual(actions);
    expectDurable(ann);
    await poll(ann.room(`seen-${key}`)).toMatchObject({ messages: written, accessChanges: [{ kind: "grant", user: "bob" }] });
    await poll(ann.grantedRooms).toMatchObject({ rooms: [{ name: `seen-${key}` }] });
    ann.connect();
    await ann.outbox.drained();
    await ann.close();

    const bob = open("bob", storage);
    bob.connect();
    await poll(bob.room(`unsent-${key}`)).toMatchObject({ messages: [...written, { data: "of bob", state: "stored" }] });
  });

  // The export has the room's first life, which only the stored lineage connects with the device's copy.
  it("of 0.4 continues its threads and streams in a restored room", async () => {
    const name = `seen-${RELEASES["0.4"]}`;
    const written = ["question replies=2 reactions=1", "reply", "answer Hello ended", "unfinished Wai"];
    // Whether an open stream is abandoned depends on the date.
    const describe = ({ data, parts, progress, replies, reactions }: WindowMessage) =>
      [data, parts.join(""), progress === "ended" && "ended", replies && `replies=${replies}`, reactions && `reactions=${reactions}`]
        .filter(Boolean)
        .join(" ");
    const storage = copyOf("0.4");
    await importFrom(storage, name);
    const ann = open(`ann-${RELEASES["0.4"]}`, storage);
    const steps = ["none", "none", "none", "open", "part", "end", "open", "part"];
    await poll(ann.outbox, ({ messages }) => messages.map(({ stream }) => stream ?? "none")).toEqual(steps);
    expectDurable(ann);
    await poll(ann.grantedRooms).toMatchObject({ rooms: [{ name, unread: 4, lastTime: expect.any(Number) }] });
    const window = ann.room(name).window();
    const lines = () => poll(window, ({ messages }) => messages.filter(({ state }) => state === "stored").map(describe));
    await lines().toEqual([...written, "lost"]);
    await poll(window).toMatchObject({ read: 2, unread: 4 });

    ann.connect();
    await lines().toEqual([...written, ...written]);
    await poll(window, ({ restored }) => [restored?.from, restored?.lost.length]).toEqual([10, 1]);
  });

  /** A text file contains its name. */
  async function expectFiles(room: Room, messages: readonly Message[], count: number): Promise<void> {
    const files = messages.flatMap(({ files }) => files ?? []);
    expect(files).toHaveLength(count);
    for (const { id, name, size } of files) {
      const content = name === "bytes.bin" ? Uint8Array.from({ length: 1_000 }, (_, at) => at % 256) : new TextEncoder().encode(name);
      expect([size, new Uint8Array(await (await room.download(id)).arrayBuffer())]).toEqual([content.length, content]);
    }
  }

  it("of 0.5 keeps its inbox, mentions, and the files of queued and refused messages", async () => {
    const key = RELEASES["0.5"];
    const describe = ({ data, files = [], mentions, thread }: Message) =>
      [data, ...files.map(({ name }) => name), mentions?.users?.length && "@user", mentions?.all && "@all", thread && "thread"]
        .filter(Boolean)
        .join(" ");
    const storage = copyOf("0.5");
    await importFrom(storage, `pair-${key}`);
    const ann = open(`ann-${key}`, storage);
    const room = ann.room(`pair-${key}`);
    const states = ["refused", "queued", "queued", "queued", "queued"];
    await poll(ann.outbox, ({ messages }) => messages.filter(({ action }) => !action).map(({ state }) => state)).toEqual(states);
    expectDurable(ann);
    const unsent = ann.outbox.getSnapshot().messages;
    await expectFiles(room, unsent, 3);
    const line = { meta: { title: "Lunch" }, memberCount: 2, mentions: 1, notify: { level: "mentions" } };
    await poll(ann.grantedRooms).toMatchObject({ rooms: [line] });
    const window = room.window();
    // Other messages overtake those with files.
    const lines = () =>
      poll(window, ({ messages }) =>
        messages
          .filter(({ state }) => state === "stored")
          .map(describe)
          .sort(),
      );
    await lines().toEqual(["question menu.txt @user"]);

    ann.connect();
    const sent = ["answer @user thread", "everyone @all", "order order.txt bytes.bin", "postscript", "question menu.txt @user"];
    await lines().toEqual(sent);
    ann.outbox.retry(unsent[0]!.id);
    await lines().toEqual([...sent, "refused refused.txt"]);
    await expectFiles(open(`bob-${key}`).room(room.name), window.getSnapshot().messages, 4);
  });

  it.each(since("0.6"))("of %s has an outbox in which one message was rewritten, and one discarded", async (release) => {
    const name = `outbox-${RELEASES[release]}`;
    const expected = ["edited", 1, 2, 3, "with a file"];
    const ann = open(`ann-${RELEASES[release]}`, copyOf(release));
    await poll(ann.outbox, ({ messages }) => messages.map(({ data }) => data)).toEqual(expected);
    expectDurable(ann);
    const { messages } = ann.outbox.getSnapshot();
    ann.connect();
    await ann.outbox.drained();
    expect(await logOf(name)).toEqual(expected);
    await expectFiles(open("bob").room(name), messages, 1);
  });

  it.each(since("0.7"))("of %s shows a messenger's pin, archive mark and blocks offline", async (release) => {
    const key = RELEASES[release];
    const messenger = messengerOf(open(`ada-${key}`, copyOf(release, "messenger")));
    await poll(messenger).toMatchObject({
      blocked: new Set([`ben-${key}`, "stranger"]),
      lines: expect.arrayContaining([
        expect.objectContaining({ partner: `cy-${key}`, isPinned: true }),
        expect.objectContaining({ partner: `ben-${key}`, closed: "blocked" }),
        expect.objectContaining({ name: `group:${key}`, folder: "archive" }),
      ]),
    });
  });
});

describe("a browser", () => {
  /** A file of chaos-tests/tests/record-release/browser.ts. */
  interface Stored {
    room: string;
    version: number;
    entries: [key: string, value: unknown][];
    localStorage: Record<string, string>;
    export: string;
    picture: string;
  }

  let pages: Pages;
  beforeAll(async () => {
    pages = await Pages.open();
  });
  afterAll(() => pages.close());

  /** Runs in a page. */
  async function restore(file: string): Promise<void> {
    const decode = (_: string, value: { $blob?: string; type: string } | null) =>
      value?.$blob === undefined
        ? value
        : new Blob([Uint8Array.from(atob(value.$blob), (sign) => sign.charCodeAt(0))], { type: value.type });
    const { version, entries, localStorage: items }: Stored = JSON.parse(file, decode);
    Object.assign(localStorage, items);
    const opening = indexedDB.open("roomkeeper-ann", version);
    opening.onupgradeneeded = () => {
      const store = opening.result.createObjectStore("entries");
      for (const [key, value] of entries) store.put(value, key);
    };
    await new Promise((resolve) => (opening.onsuccess = resolve));
    opening.result.close();
  }

  /** Opens Ann's room offline, in a browser that has what the release stored. */
  async function open(release: Release, content: string) {
    const file = readFileSync(fixture(release, `browser/${content}.json`), "utf8");
    const recorded: Stored = JSON.parse(file);
    const person = await pages.person();
    onTestFinished(() => person.close());
    await (await pages.blank(person)).evaluate(restore, file);
    return { ...recorded, tab: await pages.tab(person, { url: url(), user: "ann", room: recorded.room, connect: false }) };
  }

  it.each(since("0.2"))("of %s shows its cached and queued messages offline", async (release) => {
    const { tab, room: name, export: file } = await open(release, "cached");
    await expect.poll(() => shown(tab)).toEqual([...stored("online"), "offline queued"]);
    await importRoom(name, file);
    await tab.evaluate(() => client.connect());
    await expect.poll(() => logOf(name)).toEqual(["online", "offline"]);
  });

  it.each(since("0.5"))("of %s sends its queued picture", async (release) => {
    const { tab, room: name, picture } = await open(release, "picture");
    await tab.evaluate(() => client.connect());
    await expect.poll(() => shown(tab)).toEqual(stored("picture", "reply"));
    const file = await tab.evaluate(() => room.getSnapshot().messages[0]!.files![0]!);
    const download = await fetch(`${url()}/v1/rooms/${name}/files/${file.id}`);
    expect(file).toMatchObject({ name: "square.png", width: 960, height: 600 });
    expect(Buffer.from(await download.arrayBuffer()).toString("base64")).toBe(picture);
    expect(await tab.evaluate(async (id) => (await createImageBitmap(await room.download(id))).width, file.thumbnail!)).toBe(480);
  });

  it.each(since("0.6"))("of %s sends an outbox that is large, and so has a revision", async (release) => {
    const { tab, room: name, entries } = await open(release, "large");
    expect(entries.map(([key]) => key)).toEqual(expect.arrayContaining(["revision", "journal/checkpoints"]));
    await tab.evaluate(() => client.connect());
    await drained(tab);
    expect(await logOf(name)).toEqual(Array.from({ length: 102 }, (_, number) => `message ${number}`));
  });

  it.each(since("0.6"))("of %s replays the journal of a page that unloaded", async (release) => {
    const { tab, room: name, entries } = await open(release, "journal");
    expect(entries).toEqual([]);
    await tab.evaluate(() => client.connect());
    await expect.poll(() => shown(tab)).toEqual(stored("unsaved"));
    expect(await logOf(name)).toEqual(["unsaved"]);
  });
});
