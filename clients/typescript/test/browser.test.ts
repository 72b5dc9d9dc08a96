/** The client in Chromium: tabs, reloads and a storage that fails. Needs `npm run build`. */
import { afterAll, afterEach, beforeAll, expect, it } from "vitest";
import { drained, onDisk, Pages, shown, stored } from "./support/browser.js";
import { Network } from "./support/network.js";
import { allReady, itemsOf, logOf, url } from "./support/nodes.js";

let pages: Pages;
beforeAll(async () => {
  pages = await Pages.open();
});
afterAll(() => pages.close());
afterEach(allReady);

const newRoom = () => `browser-${crypto.randomUUID()}`;


it("three tabs send each message once, and those of each tab in order, though the sending tab closes", async () => {
  const name = newRoom();
  const person = await pages.person();
  const open = () => pages.tab(person, { url: url(), user: "ann", room: name });
  let tabs = [...Object.entries({ a: await open(), b: await open(), c: await open() })];
  const written: string[] = [];
  for (let round = 0; round < 4; round++) {
    for (const [letter, tab] of tabs) {
      const text = `${letter}${round}`;
      written.push(text);
      await tab.evaluate((text) => room.send(text), text);
    }
    if (round === 1) {
      await onDisk(tabs[0]![1], "a1");
      await tabs[0]![1].close();
      tabs = tabs.slice(1);
    }
  }
  for (const [, tab] of tabs) await drained(tab);
  const log = (await logOf(name)) as string[];
  const byTab = (texts: string[]) => ["a", "b", "c"].map((letter) => texts.filter((text) => text.startsWith(letter)));
  expect(byTab(log)).toEqual(byTab(written));
  for (const [, tab] of tabs) await expect.poll(() => shown(tab)).toEqual(stored(...log));
});

it.each(["navigates", "reloads", "closes"])("a page that %s while another tab blocks the disk loses no change", async (how) => {
  const name = newRoom();
  const person = await pages.person();
  const open = () => pages.tab(person, { url: url(), user: "ann", room: name, connect: false });
  const writer = await open();
  const other = await open();
  const ids = await writer.evaluate(() => ["typo", "redacted", "discarded"].map((text) => room.send(text)));
  await onDisk(writer, "discarded");
  const blocker = await other.evaluateHandle(async () => {
    const request = indexedDB.open("roomkeeper-ann");
    await new Promise((resolve) => (request.onsuccess = resolve));
    const store = request.result.transaction("entries", "readwrite").objectStore("entries");
    const spin = () => (store.get("").onsuccess = spin);
    spin();
    await new Promise((resolve) => (store.get("").onsuccess = resolve));
    return store.transaction;
  });
  await writer.evaluate(([edited, redacted, discarded]) => {
    room.edit(edited!, "edited");
    room.redact(redacted!);
    void client.outbox.discard(discarded!);
    room.send("sent");
    addEventListener("pagehide", () => room.send("goodbye"));
  }, ids);
  if (how === "navigates") await writer.goto("about:blank");
  else await (how === "reloads" ? writer.reload() : writer.close());
  await blocker.evaluate((transaction) => transaction.abort());

  await onDisk(other, "goodbye");
  await other.evaluate(() => client.connect());
  await expect.poll(() => shown(other)).toEqual(stored("edited", "sent", "goodbye"));
  expect(await logOf(name)).toEqual(["edited", "sent", "goodbye"]);
  await expect.poll(() => other.evaluate(() => JSON.stringify(localStorage))).not.toContain("goodbye");
  await person.close();
});

it.each(["/index.js", "/previous.js"])("beside a silent sending tab of %s, a discard succeeds", async (sdk) => {
  const options = { url: url(), user: "ann", room: newRoom() };
  const person = await pages.person();
  const sender = await pages.tab(person, { ...options, sdk });
  const locks = () => sender.evaluate(async () => (await navigator.locks.query()).held?.map(({ name }) => name));
  await expect.poll(locks).toContain("roomkeeper-ann/ann");
  await expect.poll(() => sender.evaluate(() => room.getSnapshot().status)).toBe("live");
  const paused = sender.waitForEvent("dialog");
  await sender.evaluate(() => void setTimeout(() => confirm("Paused")));
  await paused;
  const writer = await pages.tab(person, { ...options, connect: false });
  const id = await writer.evaluate(() => room.send("secret"));
  await onDisk(writer, "secret");
  expect(await writer.evaluate((id) => client.outbox.discard(id), id)).toBe(true);
  await person.close();
});

it("a message that a closed tab left on disk is sent before newer ones, though another tab sends for all", async () => {
  const name = newRoom();
  const person = await pages.person();
  const open = () => pages.tab(person, { url: url(), user: "ann", room: name });
  const sending = await open();
  await sending.evaluate(() => room.send("first"));
  await drained(sending);
  // As if its tab had been killed before it could tell the others.
  await sending.evaluate(async (room) => {
    const id = "0191d2c4-7a10-7a3e-9d51-1c1f6a0b7e11";
    const request = indexedDB.open("roomkeeper-ann");
    await new Promise((resolve) => (request.onsuccess = resolve));
    const group = { id, room, messages: [{ id, data: "left" }], written: Date.now(), user: "ann" };
    const put = request.result.transaction("entries", "readwrite").objectStore("entries").put(group, `o/${id}`);
    await new Promise((resolve) => (put.onsuccess = resolve));
    request.result.close();
  }, name);
  const later = await open();
  await later.evaluate(() => room.send("later"));
  await expect.poll(() => logOf(name)).toEqual(["first", "left", "later"]);
});

it("a tab that dies between the ack and its arrival leaves a message that is not sent twice", async () => {
  const name = newRoom();
  const network = new Network(url(1));
  const person = await pages.person();
  const first = await pages.tab(person, { url: await network.open(), user: "ann", room: name });
  await first.evaluate(() => room.send("a"));
  await drained(first);
  const second = await pages.tab(person, { url: url(2), user: "ann", room: name });
  network.set("no_replies");
  await first.evaluate(() => room.send("b"));
  await expect.poll(() => logOf(name)).toEqual(["a", "b"]);
  await first.close();
  await second.evaluate(() => room.send("c"));
  await drained(second);
  expect(await logOf(name)).toEqual(["a", "b", "c"]);
  network.close();
});

it("a message that one offline tab takes back is not sent by another", async () => {
  const name = newRoom();
  const person = await pages.person();
  const open = () => pages.tab(person, { url: url(), user: "ann", room: name, connect: false });
  const [writer, other] = [await open(), await open()];
  const id = await writer.evaluate(() => ["secret", "kept"].map(room.send)[0]!);
  await expect.poll(() => shown(other)).toEqual(["secret queued", "kept queued"]);
  await other.evaluate((id) => room.redact(id), id);
  await expect.poll(() => writer.evaluate(() => client.outbox.getSnapshot().messages.map(({ data }) => data))).toEqual(["kept"]);
  await writer.evaluate(() => client.connect());
  await drained(writer);
  expect(await itemsOf(name)).toMatchObject([{ data: "kept" }]);
});

it("a frozen tab does not keep others from sending", async () => {
  const name = newRoom();
  const person = await pages.person();
  const page = await pages.tab(person, { url: url(), user: "ann", room: name, connect: false });
  // Holds the lock and does not answer.
  const frozen = await person.newPage();
  await frozen.goto(new URL("/index.js", page.url()).href);
  await frozen.evaluate(() => new Promise((held) => void navigator.locks.request("roomkeeper-ann/ann", () => (held(0), new Promise(() => {})))));
  await page.bringToFront();
  await page.evaluate(() => {
    room.send("a");
    client.connect();
  });
  await drained(page);
  expect(await logOf(name)).toEqual(["a"]);
});

it.each<[string, () => void]>([
  ["Web Locks are refused", () => void (LockManager.prototype.request = () => Promise.reject(new DOMException("denied", "SecurityError")))],
  ["Web Locks do not answer", () => void (LockManager.prototype.request = () => new Promise(() => {}))],
  ["Web Locks are missing", () => void Object.defineProperty(navigator, "locks", { value: undefined })],
  ["BroadcastChannel is missing", () => void Object.assign(globalThis, { BroadcastChannel: undefined })],
  [
    "reading indexedDB throws",
    () =>
      void Object.defineProperty(globalThis, "indexedDB", {
        get: () => {
          throw new DOMException("denied", "SecurityError");
        },
      }),
  ],
])("two tabs send their messages where %s", async (_, breakPlatform) => {
  const name = newRoom();
  const person = await pages.person();
  await person.addInitScript(breakPlatform);
  for (const text of ["a", "b"]) {
    const page = await pages.tab(person, { url: url(), user: "ann", room: name });
    await page.evaluate((text) => room.send(text), text);
    await drained(page);
  }
  expect(await logOf(name)).toEqual(["a", "b"]);
  await person.close();
});

it("tabs of two users with one database neither show nor send each other's messages", async () => {
  const name = newRoom();
  const person = await pages.person();
  const open = (user: string, connect: boolean) => pages.tab(person, { url: url(), user, profile: "ann", room: name, connect });
  const [bob, ann] = [await open("bob", true), await open("ann", false)];
  await ann.evaluate(() => room.send("of ann"));
  await onDisk(ann, "of ann");
  await bob.evaluate(() => room.send("of bob"));
  await expect.poll(() => shown(bob)).toEqual(stored("of bob"));
  await ann.evaluate(() => client.connect());
  await drained(ann);
  expect(await itemsOf(name)).toMatchObject([{ from: "bob" }, { from: "ann", data: "of ann" }]);
});

it("without IndexedDB messages are sent, and the outbox says that they would not survive", async () => {
  const name = newRoom();
  const person = await pages.person();
  await person.addInitScript(() => {
    indexedDB.open = () => {
      throw new DOMException("denied", "SecurityError");
    };
  });
  const page = await pages.tab(person, { url: url(), user: "ann", room: name });
  await page.evaluate(() => room.send("a"));
  await drained(page);
  const outbox = await page.evaluate(() => {
    const { durable, error } = client.outbox.getSnapshot();
    return { durable, code: error?.code };
  });
  expect(outbox).toEqual({ durable: false, code: "client_storage" });
  expect(await logOf(name)).toEqual(["a"]);
});

it("the database is opened again when the browser has cut it", async () => {
  const name = newRoom();
  const person = await pages.person();
  await person.addInitScript(() => {
    // As Safari does for pages in the background.
    const { transaction } = IDBDatabase.prototype;
    IDBDatabase.prototype.transaction = function (...args) {
      if ((globalThis as { isCut?: boolean }).isCut) {
        (globalThis as { isCut?: boolean }).isCut = false;
        this.close();
      }
      return transaction.apply(this, args);
    };
  });
  const page = await pages.tab(person, { url: url(), user: "ann", room: name });
  await page.evaluate(() => {
    client.disconnect();
    (globalThis as { isCut?: boolean }).isCut = true;
    room.send("a");
  });
  await expect.poll(() => page.evaluate(() => (globalThis as { isCut?: boolean }).isCut)).toBe(false);
  await onDisk(page, "a");
  await page.reload();
  await drained(page);
  await expect.poll(() => shown(page)).toEqual(stored("a"));
  expect(await page.evaluate(() => client.outbox.getSnapshot().durable)).toBe(true);
});

it("a tab whose IndexedDB does not answer sends its messages and those of other tabs, and uses the disk when it answers", async () => {
  const name = newRoom();
  const person = await pages.person();
  await person.addInitScript(() => {
    // In the first tab only.
    if (location.protocol === "about:" || localStorage.getItem("held") !== null) return;
    localStorage.setItem("held", "");
    const waiting: (() => void)[] = [];
    indexedDB.open = (...args) => {
      const request = {} as IDBOpenDBRequest;
      waiting.push(() => {
        const real = indexedDB.open(...args);
        Object.defineProperty(request, "result", { get: () => real.result });
        Object.assign(real, { onupgradeneeded: request.onupgradeneeded, onsuccess: request.onsuccess, onerror: request.onerror });
      });
      return request;
    };
    Object.assign(globalThis, {
      answer: () => {
        delete (indexedDB as Partial<IDBFactory>).open;
        for (const go of waiting) go();
      },
    });
  });
  const open = () => pages.tab(person, { url: url(), user: "ann", device: "laptop", room: name });
  const first = await open();
  await expect.poll(() => first.evaluate(() => client.connection.getSnapshot().status)).toBe("online");
  const second = await open();
  await first.evaluate(() => room.send("a"));
  await second.evaluate(() => room.send("b"));
  for (const tab of [first, second]) await drained(tab);
  expect((await logOf(name)).toSorted()).toEqual(["a", "b"]);
  const durable = () => first.evaluate(() => client.outbox.getSnapshot().durable);
  expect(await durable()).toBe(false);
  await first.evaluate(() => {
    client.disconnect();
    room.send("c");
    (globalThis as unknown as { answer: () => void }).answer();
  });
  await expect.poll(durable).toBe(true);
  await onDisk(first, "c");
});

it("what is unsent is written again when the user deletes the site's data, and not called durable before", async () => {
  const name = newRoom();
  const person = await pages.person();
  const page = await pages.tab(person, { url: url(), user: "ann", room: name });
  await page.evaluate(() => {
    client.disconnect();
    room.send("a");
  });
  await onDisk(page, "a");
  const durable = () => page.evaluate(() => client.outbox.getSnapshot().durable);
  await page.evaluate(() => {
    indexedDB.open = () => {
      throw new DOMException("not now", "UnknownError");
    };
  });
  const browser = await person.newCDPSession(page);
  await browser.send("Storage.clearDataForOrigin", { origin: new URL(page.url()).origin, storageTypes: "indexeddb" });
  await expect.poll(durable).toBe(false);
  await page.evaluate(() => delete (indexedDB as Partial<IDBFactory>).open);
  await expect.poll(durable).toBe(true);
  await onDisk(page, "a");

  // Another page of the site does the same.
  const other = await person.newPage();
  await other.goto(new URL("/index.js", page.url()).href);
  await other.evaluate(async () => {
    const deletion = indexedDB.deleteDatabase("roomkeeper-ann");
    await new Promise((resolve) => (deletion.onsuccess = resolve));
  });
  await expect.poll(durable).toBe(true);
  await onDisk(page, "a");
  await page.reload();
  await drained(page);
  expect(await logOf(name)).toEqual(["a"]);
});

it("a stored message that cannot be read is set aside, and said to be", async () => {
  const name = newRoom();
  const person = await pages.person();
  const page = await pages.tab(person, { url: url(), user: "ann", room: name });
  await page.evaluate(() => {
    client.disconnect();
    room.send("a");
  });
  await onDisk(page, "a");
  // A page of the same site without a client, which would set it aside at once.
  const address = page.url();
  await page.goto(new URL("/index.js", address).href);
  await page.evaluate(async () => {
    const open = indexedDB.open("roomkeeper-ann");
    await new Promise((resolve) => (open.onsuccess = resolve));
    const write = open.result.transaction("entries", "readwrite");
    write.objectStore("entries").put({ nonsense: true }, "o/0");
    await new Promise((resolve) => (write.oncomplete = resolve));
  });
  await page.goto(address);
  await drained(page);
  await expect.poll(() => logOf(name)).toEqual(["a"]);
  expect(await page.evaluate(() => client.outbox.getSnapshot().error?.code)).toBe("client_storage_damaged");
});
