/** The outbox in Chromium: messages written offline survive a reload in IndexedDB. Needs `npm run build`. */
import { afterAll, afterEach, beforeAll, expect, it } from "vitest";
import { drained, onDisk, Pages, shown, stored } from "./support/browser.js";
import { newRoom } from "./support/data.js";
import { Network } from "./support/network.js";
import { allReady, killOwner, logOf, url } from "./support/nodes.js";

let pages: Pages;
beforeAll(async () => {
  pages = await Pages.open();
});
afterAll(() => pages.close());
afterEach(allReady);

it("two people chat through different nodes, also across a reload offline and the death of the owner", async () => {
  const name = newRoom();
  const network = new Network(url(1));
  const way = await network.open();
  const ann = await pages.tab(await pages.person(), { url: way, user: "ann", room: name });
  const bob = await pages.tab(await pages.person(), { url: [url(2), url(3)], user: "bob", room: name });
  await ann.evaluate(() => room.send("hello"));
  await expect.poll(() => shown(bob)).toEqual(stored("hello"));
  await drained(ann);

  network.set("cut");
  const offline = Array.from({ length: 10 }, (_, n) => `offline ${n}`);
  await ann.evaluate((texts) => texts.map((text) => room.send(text)), offline);
  await onDisk(ann, "offline 9");
  await bob.evaluate(() => room.send("are you there?"));
  await drained(bob);
  await ann.reload();
  const queued = offline.map((text) => `${text} queued`);
  await expect.poll(() => shown(ann)).toEqual([...stored("hello"), ...queued]);

  await killOwner(name);
  network.set("ok");
  const all = ["hello", "are you there?", ...offline];
  for (const page of [ann, bob]) await expect.poll(() => shown(page)).toEqual(stored(...all));
  expect(await logOf(name)).toEqual(all);
  network.close();
});
