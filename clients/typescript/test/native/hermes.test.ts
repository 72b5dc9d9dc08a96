/** The packed SDK and hooks in Hermes, on the JavaScript of React Native and Expo, against real nodes. */
import { randomBytes } from "node:crypto";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { type Entry, memoryStorage } from "../../src/index.js";
import { asOther, post } from "../scenarios/channel.js";
import { TRANSPORTS, testScenarios } from "../scenarios/player.js";
import type { Subject } from "../scenarios/subject.js";
import { newRoom } from "../support/data.js";
import { Network } from "../support/network.js";
import { allReady, createRoom, itemsOf, killNode, logOf, ownerOf, url } from "../support/nodes.js";
import { PLACE } from "../support/photos.js";
import { takePhoto } from "./host/files.js";
import { Phone, remote } from "./phone.js";
import { bundleForHermes, install } from "./project.js";

const SAVED = { durable: true, messages: [] };

let bundle: string;
let homes: string;

beforeAll(async () => {
  await install();
  bundle = await bundleForHermes();
  homes = mkdtempSync(join(tmpdir(), "roomkeeper-phones-"));
  return () => rmSync(homes, { recursive: true });
});

function newHome(): string {
  return mkdtempSync(join(homes, "phone-"));
}

function boot(home = newHome()): Phone {
  const phone = new Phone(bundle, home);
  onTestFinished(async () => {
    await phone.kill();
    expect(phone.problems).toEqual([]);
  });
  return phone;
}

/** Puts a file where the picker leaves its choice. */
function pick({ home, services }: Phone, bytes: Uint8Array, name = "picked.jpg"): { uri: string } {
  services.files.folder("cache");
  writeFileSync(join(home, "cache", name), bytes);
  return { uri: pathToFileURL(join(home, "cache", name)).href };
}

function filesIn({ home }: Phone, folder: string): string[] {
  const entries = readdirSync(join(home, folder), { recursive: true, withFileTypes: true });
  return entries.filter((entry) => entry.isFile()).map(({ parentPath, name }) => join(parentPath, name));
}

function hasStored(phone: Phone, text: string): boolean {
  return filesIn(phone, "databases").some((path) => readFileSync(path).includes(text));
}

async function grantedRoom(): Promise<string> {
  const room = newRoom();
  const body = JSON.stringify({ options: { access: "granted" } });
  const created = await fetch(`${url(1)}/v1/rooms/${room}`, { method: "PUT", body, headers: { "Roomkeeper-User": "other" } });
  expect(created.ok).toBe(true);
  await asOther(room, "grant", JSON.stringify({ user: room }));
  return room;
}

describe("scenarios", () => {
  const idle: Phone[] = [];
  afterAll(() => Promise.all(idle.map((phone) => phone.kill())));
  describe.each(TRANSPORTS)("over %s", (transport) => {
    testScenarios(transport, async () => {
      const phone = idle.pop() ?? new Phone(bundle, newHome());
      return {
        start: (options) => phone.program.startSubject(options).then(() => remote<Subject>(phone.program.callSubject)),
        close: async () => {
          idle.push(phone);
          expect(phone.problems.splice(0)).toEqual([]);
        },
      };
    });
  });
});

describe("the storage", () => {
  test("orders keys as JavaScript does, and keeps any text", async () => {
    const keys = ["", "a", "a\0", "a\0b", "a\x01", "a ", "a 0020", "a!", "a}", "a~", "aé", "a😀", "a\ud83d", "a\ufffd", "a\uffff", "b"];
    const entries = keys.map((key): Entry => [key, { text: `${key}'"\\` }]);
    const expected = memoryStorage();
    await expected.write([...entries, ["a!", undefined], ["b", 0]]);
    const { program } = boot();
    await program.openStorage(`../${"Ü".repeat(300)}`);
    await program.write(entries);
    await program.write([
      ["a!", null],
      ["b", null],
      ["b", 0],
      ["missing", null],
    ]);
    for (const key of keys) {
      expect(await program.read(key, "\uffff")).toEqual(await expected.read(key, "\uffff"));
      expect(await program.read("", key, 3)).toEqual(await expected.read("", key, 3));
    }
  });

  test("stores nothing of a write that fails", async () => {
    const phone = boot();
    const { program, services } = phone;
    await program.openStorage("small");
    await program.write([["a", 1]]);
    services.sqlite.exec(filesIn(phone, "databases").find((path) => path.endsWith(".db"))!, "PRAGMA max_page_count = 20");
    await expect(
      program.write([
        ["a", null],
        ["b", 2],
        ["c", "x".repeat(200_000)],
      ]),
    ).rejects.toThrow("the disk is full");
    expect(await program.read("", "z")).toEqual([["a", 1]]);
  });

  test("is separate for each user, and a wipe leaves no byte of that user", async () => {
    const phone = boot();
    const { program } = phone;
    for (const user of ["ann", "bob"]) {
      await program.open({ url: url(1), user, connect: false });
      await program.send("drafts", `secret of ${user}`, [pick(phone, Buffer.from(user), "note.txt")]);
      await expect.poll(program.outbox).toEqual({ durable: true, messages: ["queued"] });
    }
    expect(hasStored(phone, "secret of bob")).toBe(true);
    await program.wipe();
    expect([hasStored(phone, "secret of ann"), hasStored(phone, "secret of bob")]).toEqual([true, false]);
    expect(filesIn(phone, "documents").map((path) => readFileSync(path, "utf8"))).toEqual(["ann"]);
  });
});

/** Fast Refresh runs a module again, and leaves its former client open. */
describe("two clients of one profile", () => {
  test("a wipe in one removes the unsent messages of the other", async () => {
    const { program } = boot();
    const options = { url: url(1), user: "ann", connect: false };
    await program.open(options);
    await program.send("drafts", "secret");
    await expect.poll(program.outbox).toEqual({ durable: true, messages: ["queued"] });
    await program.open(options);
    await program.wipe();
    await program.select(0);
    await expect.poll(program.outbox).toEqual(SAVED);
  });

  test("one sends the other's file, and deletes its copy", async () => {
    const room = newRoom();
    const phone = boot();
    const { program } = phone;
    await program.open({ url: url(1), user: "ann" });
    await program.open({ url: url(1), user: "ann", connect: false });
    await program.send(room, "file", [pick(phone, Buffer.from("note"))]);
    await expect.poll(program.outbox).toEqual(SAVED);
    expect(await logOf(room)).toEqual(["file"]);
    await expect.poll(() => filesIn(phone, "documents")).toEqual([]);
  });
});

describe("files", () => {
  test("a text and a photo that were queued offline survive SIGKILL, and are stored once across a failover", async () => {
    onTestFinished(allReady);
    const room = newRoom();
    await createRoom(room, 100);
    const owner = await ownerOf(room);
    const way = new Network(owner);
    onTestFinished(() => way.close());
    const options = { url: await way.open(), user: "ann" };
    const offline = boot();
    way.set("cut");
    await offline.program.open(options);
    await offline.program.send(room, "text");
    await offline.program.send(room, "photo", [pick(offline, await takePhoto())]);
    await expect.poll(offline.program.outbox).toEqual({ durable: true, messages: ["queued", "queued"] });
    await offline.kill();
    rmSync(join(offline.home, "cache"), { recursive: true });

    // The owner stores the text, and dies with the phone before its ack arrives.
    const unlucky = boot(offline.home);
    way.set("ok");
    unlucky.services.network.losesRepliesAfter = '"publish"';
    await unlucky.program.open(options);
    await expect.poll(() => logOf(room)).toContain("text");
    await unlucky.kill();
    killNode(owner);

    const phone = boot(offline.home);
    await phone.program.open({ url: [owner, url(1), url(2), url(3)], user: "ann", connect: false });
    await expect.poll(async () => (await phone.program.outbox()).messages).toHaveLength(2);
    await phone.program.connect();
    await expect.poll(phone.program.outbox).toEqual(SAVED);
    expect(await logOf(room)).toEqual(["text", "photo"]);
    const [file] = (await itemsOf(room))[1]!.files!;
    expect(file).toMatchObject({ name: "picked.jpg", type: "image/jpeg", width: 1200, height: 900, thumbnail: expect.any(String) });
    const sent = Buffer.from(await phone.program.download(room, file!.id));
    expect([(await takePhoto()).includes(PLACE), sent.includes(PLACE)]).toEqual([true, false]);
    expect(sent.subarray(-1_000)).toEqual((await takePhoto()).subarray(-1_000));
    await expect.poll(() => filesIn(phone, "documents")).toEqual([]);
  });

  test("a large file is read in pieces, and bytes and a Blob can be sent too", async () => {
    const room = newRoom();
    const phone = boot();
    const video = randomBytes(2 ** 20);
    await phone.program.open({ url: url(1), user: "ann" });
    const asset = { ...pick(phone, video, "my clip"), type: "video", mimeType: "video/mp4" };
    await phone.program.send(room, "", [asset, { data: Buffer.from("bytes"), name: "a.txt" }, "blob"]);
    await expect.poll(() => logOf(room)).toEqual([""]);
    const files = (await itemsOf(room))[0]!.files!;
    expect(files[0]).toMatchObject({ name: "my clip", type: "video/mp4" });
    const contents = await Promise.all(files.map(async ({ id }) => Buffer.from(await phone.program.download(room, id))));
    expect([contents[0]!.equals(video), ...contents.slice(1).map(String)]).toEqual([true, "bytes", "blob"]);
    expect(phone.services.files.largestRead).toBeLessThan(video.length);
  });

  test("a URI without a file is refused at once", async () => {
    const phone = boot();
    await phone.program.open({ url: url(1), user: "ann", connect: false });
    for (const uri of [`${pathToFileURL(phone.home)}/missing.jpg`, "ph://1234", "photo.jpg"]) {
      await expect(phone.program.send("a", "", [{ uri }])).rejects.toThrow("TypeError: files[0].uri: expected the file: or content: URI");
    }
  });

  test("a file that the disk refuses is not durable until there is space, and discarding deletes its copy", async () => {
    const phone = boot();
    const { program, services } = phone;
    services.files.isFull = true;
    await program.open({ url: url(1), user: "ann", connect: false });
    const id = await program.send("a", "", [pick(phone, Buffer.from("note"))]);
    await expect.poll(program.outbox).toMatchObject({ durable: false, error: "client_storage_full" });
    services.files.isFull = false;
    await expect.poll(program.outbox).toEqual({ durable: true, messages: ["queued"] });
    expect(filesIn(phone, "documents")).toHaveLength(1);
    await program.discard(id);
    await expect.poll(() => filesIn(phone, "documents")).toEqual([]);
  });

  test("the URL of an unsent file changes to the copy, so the app may delete its own file", async () => {
    const phone = boot();
    const { program, services } = phone;
    const picked = pick(phone, Buffer.from("note"));
    services.files.isFull = true;
    await program.open({ url: url(1), user: "ann", connect: false });
    await program.send("a", "", [picked]);
    await expect.poll(() => program.messages("a")).toHaveLength(1);
    const { id } = (await program.messages("a"))[0]!.files![0]!;
    expect(await program.fileUrl("a", id)).toBe(picked.uri);
    services.files.isFull = false;
    await expect.poll(program.outbox).toEqual({ durable: true, messages: ["queued"] });
    rmSync(new URL(picked.uri));
    expect(readFileSync(new URL(await program.fileUrl("a", id)), "utf8")).toBe("note");
  });

  test.each([0, 5])("a file whose provider wrongly reports %i bytes is refused, and not sent in part", async (reported) => {
    const phone = boot();
    const { program, services } = phone;
    const file = pick(phone, Buffer.from("a whole note"));
    const size = services.files.size.bind(services.files);
    services.files.size = (uri) => (uri === file.uri ? reported : size(uri));
    await program.open({ url: url(1), user: "ann" });
    await program.send(newRoom(), "", [file]);
    await expect.poll(program.outbox).toEqual({ durable: true, messages: ["client_storage_damaged"] });
  });

  test("a copy that a loss of power has shortened is refused, and later messages are sent", async () => {
    const room = newRoom();
    const first = boot();
    await first.program.open({ url: url(1), user: "ann", connect: false });
    await first.program.send(room, "file", [pick(first, Buffer.from("a whole note"))]);
    await first.program.send(room, "text");
    await expect.poll(first.program.outbox).toEqual({ durable: true, messages: ["queued", "queued"] });
    await first.kill();
    writeFileSync(filesIn(first, "documents")[0]!, "a who");
    const { program } = boot(first.home);
    await program.open({ url: url(1), user: "ann" });
    await expect.poll(program.outbox).toEqual({ durable: true, messages: ["client_storage_damaged"] });
    expect(await logOf(room)).toEqual(["text"]);
  });
});

/** With paused timers, only the event can cause what follows it. */
describe("the lifecycle", () => {
  test("going to the background saves the messages and sends the read mark", async () => {
    const room = await grantedRoom();
    const phone = boot();
    const { program } = phone;
    const receive = async (data: string) => {
      await post(room, data);
      await expect.poll(() => program.messages(room)).toContainEqual({ data });
    };
    await program.open({ url: url(1), user: room });
    await receive("first");
    phone.areTimersPaused = true;
    // The first mark is sent at once, and begins a pause.
    await program.markRead(room);
    await expect.poll(() => unreadOf(room)).toBe(0);
    await receive("while the timers are paused");
    expect(hasStored(phone, "timers are paused")).toBe(false);
    await program.markRead(room);
    expect(await unreadOf(room)).toBe(1);
    phone.emit("appStateDidChange", { app_state: "background" });
    await expect.poll(() => hasStored(phone, "timers are paused")).toBe(true);
    await expect.poll(() => unreadOf(room)).toBe(0);
  });

  test.each([
    ["returning", "appStateDidChange", { app_state: "background" }, { app_state: "active" }],
    ["a new network", "onNetworkStateChanged", { type: "NONE", isConnected: false }, { type: "CELLULAR", isConnected: true }],
  ])("%s reconnects at once", async (_, event, before, after) => {
    const way = new Network(url(1));
    onTestFinished(() => way.close());
    const phone = boot();
    const { program } = phone;
    await program.open({ url: await way.open(), user: "ann" });
    await expect.poll(program.status).toBe("online");
    phone.areTimersPaused = true;
    phone.emit(event, before);
    way.set("cut");
    await expect.poll(program.status).toBe(event === "appStateDidChange" ? "waiting" : "offline");
    way.set("ok");
    phone.emit(event, after);
    await expect.poll(program.status).toBe("online");
  });
});

async function unreadOf(room: string): Promise<number> {
  const response = await fetch(`${url(1)}/v1/rooms?granted=true&consumer=read`, { headers: { "Roomkeeper-User": room } });
  const { rooms } = (await response.json()) as { rooms: { unread: number }[] };
  return rooms[0]!.unread;
}

test("the example's hooks show the inbox, a conversation and a photo, also after an offline restart", async () => {
  const room = await grantedRoom();
  await post(room, "Hello");
  const start = async (phone: Phone, connect: boolean) => {
    await phone.program.open({ url: url(1), user: room, connect });
    await phone.program.showExample();
    await expect.poll(() => phone.program.reportSafeArea()).toBeUndefined();
    await expect.poll(() => phone.program.texts()).toContain(room);
    return phone.program;
  };
  const phone = boot();
  const first = await start(phone, true);
  await expect.poll(() => first.texts()).toEqual(["Inbox", room, "other: Hello", "1", "Create"]);
  await first.press(room);
  await expect.poll(() => first.texts()).toContain("Hello");
  await first.type("Hi 👋");
  await first.press("Send");
  await expect.poll(() => asOther(room, "messages?from=1")).toContain("Hi 👋");

  await first.disconnect();
  pick(phone, await takePhoto());
  await first.press("Photo");
  await expect.poll(first.images).toEqual([expect.stringMatching(/^file:.*\.jpeg$/)]);
  const thumbnail = readFileSync(new URL((await first.images())[0]!));
  await first.connect();
  await expect.poll(first.outbox).toEqual(SAVED);
  await expect.poll(() => hasStored(phone, thumbnail.toString("base64").slice(0, 40))).toBe(true);
  await first.failImage();
  await expect.poll(first.images).toEqual([expect.stringMatching(/^http:/)]);
  expect(Buffer.from(await (await fetch((await first.images())[0]!)).arrayBuffer())).toEqual(thumbnail);
  await phone.kill();

  const second = await start(boot(phone.home), false);
  await second.press(room);
  await expect.poll(second.images).toEqual([`data:image/jpeg;base64,${thumbnail.toString("base64")}`]);
  expect(await second.texts()).toEqual(expect.arrayContaining(["Not connected. Messages will be sent later.", "Hello", "Hi 👋"]));
});
