/** Files and search in the team chat, in Chromium on three nodes. CHAT_LOG=FILE names the log to search. SCREENSHOTS=FOLDER keeps pictures. */
import { readFileSync } from "node:fs";
import type { Locator, Page } from "playwright-core";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";

import { isOnDisk } from "../../../clients/console/test/chromium.js";
import { MEMBER } from "../../team-chat/server/rooms.js";
import {
  act,
  button,
  goOffline,
  goOnline,
  inspect,
  inspectPhone,
  link,
  message,
  openBrowser,
  PHONE,
  remove,
  say,
  thread,
} from "./pages.js";
import { cornersOf, METADATA, RECORDING, rareWord, readLog, type Sample, SCRIPTED_SVG, takePhoto } from "./samples.js";
import { startChat } from "./start.js";

const SLOW = { timeout: 600_000 };
const BATCH = 100;
/** The default of `files.max_bytes`. */
const FILE_BYTES_MAX = 25 * 2 ** 20;
let chat: Awaited<ReturnType<typeof startChat>>;

beforeAll(async () => {
  chat = await startChat(3);
});
afterAll(() => chat.stop());

const note = (name: string): Sample => ({ name, mimeType: "text/plain", buffer: Buffer.from("Hello") });
const chosen = (within: Page | Locator) => within.getByRole("list", { name: "Files to send" }).locator("bdi").allTextContents();
const download = (within: Page | Locator, name: string) => within.getByRole("link", { name: `Download ${name}` });
const hits = (page: Page) => page.getByRole("region", { name: "Found messages" }).getByRole("link");
const pixelsOf = (image: Locator) => image.evaluate(({ naturalWidth, naturalHeight }: HTMLImageElement) => [naturalWidth, naturalHeight]);
const bytesAt = async (url: string) => Buffer.from(await (await fetch(url)).arrayBuffer());

async function openPages() {
  const { signIn, errors } = await openBrowser(chat.origin);
  onTestFinished(() => expect(errors).toEqual([]));
  return signIn;
}

async function attach(page: Page, ...files: Sample[]): Promise<void> {
  const [chooser] = await Promise.all([page.waitForEvent("filechooser"), button(page, "Attach files").click()]);
  await chooser.setFiles(files);
  await button(page, `Remove ${files[0]!.name}`).waitFor();
}

/** Pastes a file into an element, or drops it there. */
function hand(target: Locator, how: "paste" | "drop", { name, mimeType, buffer }: Sample): Promise<void> {
  return target.evaluate(
    (element, { how, name, type, bytes }) => {
      const transfer = new DataTransfer();
      transfer.items.add(new File([new Uint8Array(bytes)], name, { type }));
      const init = { bubbles: true, cancelable: true, clipboardData: transfer, dataTransfer: transfer };
      element.dispatchEvent(how === "paste" ? new ClipboardEvent(how, init) : new DragEvent(how, init));
    },
    { how, name, type: mimeType, bytes: Array.from(buffer) },
  );
}

/** Expects that an action saves a file, and returns its name and bytes. */
async function saved(page: Page, action: () => Promise<unknown>): Promise<{ name: string; buffer: Buffer }> {
  const [file] = await Promise.all([page.waitForEvent("download"), action()]);
  return { name: file.suggestedFilename(), buffer: readFileSync(await file.path()) };
}

test("a photo from offline reaches a second device, a search jumps to its hit, and a removed member gets neither", SLOW, async () => {
  const room: string = await (await chat.api("ann", "open?kind=private&name=trip")).json();
  expect((await chat.room("ann", "POST", `${room}/grant`, { user: "bob", actions: MEMBER })).status).toBe(200);
  await chat.post("bob", room, "Any pictures?");
  const signIn = await openPages();
  const ann = await signIn("ann", 1, `#${room}`);
  await message(ann, "Any pictures?").waitFor();
  await link(ann, "trip").getByText("Any pictures?").waitFor();
  await expect.poll(() => isOnDisk(ann, "Any pictures?")).toBe(true);

  // The message and its bytes survive a reload without a connection.
  await goOffline(ann);
  await attach(ann, await takePhoto(ann, "meadow.jpg"));
  await inspect(ann, "team-files-composer");
  await say(ann, "From the train");
  await expect.poll(() => isOnDisk(ann, "meadow.jpg")).toBe(true);
  await ann.reload();
  const thumbnail = (page: Page) => message(page, "From the train").getByRole("button", { name: "meadow.jpg" }).getByRole("img");
  await expect.poll(() => pixelsOf(thumbnail(ann))).toEqual([360, 480]);
  await message(ann, "From the train").getByText("Waiting to be sent").waitFor();
  await inspect(ann, "team-files-offline");
  await goOnline(ann);
  await ann.getByRole("progressbar").waitFor({ state: "detached" });

  // Her phone reserves the thumbnail's space before it has the bytes.
  const phone = await signIn("ann", 1, "", PHONE);
  await link(phone, "trip").getByText("You: From the train 📎 meadow.jpg").waitFor();
  const { promise: released, resolve: release } = Promise.withResolvers<void>();
  await phone.route(/\/files\//, (route) => released.then(() => route.continue()));
  await link(phone, "trip").tap();
  await thumbnail(phone).waitFor();
  const heightOf = () => message(phone, "From the train").evaluate((row) => row.clientHeight);
  const [heightBefore, pixelsBefore] = [await heightOf(), await pixelsOf(thumbnail(phone))];
  release();
  await expect.poll(() => pixelsOf(thumbnail(phone))).toEqual([360, 480]);
  expect([await heightOf(), pixelsBefore]).toEqual([heightBefore, [0, 0]]);
  await inspectPhone(phone, "team-files-photo");
  await thumbnail(phone).tap();
  await expect.poll(() => pixelsOf(phone.getByRole("dialog").getByRole("img"))).toEqual([1200, 1600]);
  await inspectPhone(phone, "team-files-full");

  // Bob, on another node, gets the photo upright and without its metadata.
  const bob = await signIn("bob", 2, `#${room}`);
  await thumbnail(bob).click();
  const address = (await bob.getByRole("dialog").locator("img[src]").getAttribute("src"))!;
  const photo = await bytesAt(address);
  expect([await cornersOf(bob, photo), photo.includes(METADATA)]).toEqual([["sky", "land"], false]);
  await bob.keyboard.press("Escape");
  await bob.getByRole("dialog").waitFor({ state: "detached" });

  // He finds a line of a real log, and then the photo by its name.
  await link(bob, "general").click();
  const log = readLog();
  const ids: string[] = [];
  for (let start = 0; start < log.length; start += BATCH) ids.push(...(await chat.post("ann", room, ...log.slice(start, start + BATCH))));
  const { word, index } = rareWord(log);
  await bob.getByRole("searchbox").fill(word);
  const line = hits(bob).and(bob.locator(`[href$="${ids[index]}"]`));
  await expect.poll(() => line.locator("mark").allTextContents()).toContain(word);
  await line.click();
  await bob.locator(`article[data-id="${ids[index]}"][aria-current=true]:focus`).waitFor();
  await inspect(bob, "team-files-search-log");
  await bob.getByRole("searchbox").fill("meadow.jpg");
  await hits(bob).filter({ hasText: "📎 meadow.jpg" }).click();
  await message(bob, "From the train").and(bob.locator("[aria-current=true]")).waitFor();
  await expect.poll(() => pixelsOf(thumbnail(bob))).toEqual([360, 480]);
  await inspect(bob, "team-files-search-name");

  // After his removal, neither his old link nor his token reads the photo, and both searches find nothing.
  expect((await chat.room("ann", "POST", `${room}/revoke`, { user: "bob" })).status).toBe(200);
  const path = `${room}/files/${new URL(address).pathname.split("/").at(-1)}`;
  for (const { status } of [await fetch(address), await chat.room("bob", "GET", path)]) expect([403, 404]).toContain(status);
  expect((await chat.room("ann", "GET", path)).status).toBe(200);
  await bob.getByText("You are not a member of this conversation").waitFor();
  await expect.poll(async () => [await bob.locator("img").count(), await hits(bob).count()]).toEqual([0, 0]);
  for (const query of [word, "meadow.jpg"]) {
    await bob.getByRole("searchbox").fill("");
    await bob.getByRole("region", { name: "Found messages" }).waitFor({ state: "detached" });
    await bob.getByRole("searchbox").fill(query);
    await bob.getByText("No message matches.").waitFor();
  }
  await inspect(bob, "team-files-removed");
});

test("an SVG with a script is saved and never runs, before and after it is sent", SLOW, async () => {
  const room = await chat.joinChannel("drawings", "ann");
  await chat.post("ann", room, "Drawings go here.");
  const ann = await (await openPages())("ann", 1, `#${room}`);
  const output: string[] = [];
  ann.context().on("console", (line) => output.push(line.text()));
  const { name, buffer } = SCRIPTED_SVG;
  /** Opens an address as the address bar would: without the link's attribute `download`. */
  const open = (address: string) => saved(ann, () => ann.evaluate((address) => location.assign(address), address));

  await message(ann, "Drawings go here.").waitFor();
  await goOffline(ann);
  await attach(ann, SCRIPTED_SVG);
  expect(await ann.locator("img").count()).toBe(0);
  await button(ann, "Send").click();
  const addressOf = async () => (await download(ann, name).getAttribute("href"))!;
  await expect.poll(addressOf).toMatch(/^blob:/);
  expect((await open(await addressOf())).buffer).toEqual(buffer);

  await goOnline(ann);
  await expect.poll(addressOf).toMatch(/^http:/);
  expect(await saved(ann, () => download(ann, name).click())).toEqual({ name, buffer });
  const inline = new URL(await addressOf());
  inline.searchParams.delete("download");
  expect(await open(inline.href)).toEqual({ name, buffer });
  expect([output.includes("script ran"), new URL(ann.url()).origin]).toEqual([false, chat.origin]);
});

test("files are pasted, dropped, removed, refused and cancelled, and a thread plays a recording", SLOW, async () => {
  const room = await chat.joinChannel("studio", "ann", "dan");
  await chat.post("ann", room, "How does it sound?");
  const signIn = await openPages();
  const ann = await signIn("ann", 1, `#${room}`);
  await message(ann, "How does it sound?").waitFor();

  // A refusal keeps the text and the files.
  await attach(ann, note("small.txt"), { ...note("large.txt"), buffer: Buffer.alloc(FILE_BYTES_MAX + 1) });
  await say(ann, "Both of them");
  await ann.getByRole("alert").getByText("Not sent: large.txt is larger than 25 MiB.").waitFor();
  await inspect(ann, "team-files-refused");
  await button(ann, "Remove large.txt").click();
  expect([await chosen(ann), await ann.getByPlaceholder("Message studio").inputValue()]).toEqual([["small.txt"], "Both of them"]);
  await attach(ann, ...Array.from({ length: 10 }, (_, n) => note(`${n}.txt`)));
  await ann.getByText("A message has at most 10 files.").waitFor();
  expect(await chosen(ann)).toHaveLength(10);

  await goOffline(ann);
  await button(ann, "Send").click();
  await button(ann, "Cancel upload").click();
  await message(ann, "Both of them").waitFor({ state: "detached" });
  await goOnline(ann);

  // A reply needs no text, and a name stays text.
  const marked = note("<b>__notes__.txt");
  await act(ann, "How does it sound?", "Reply in thread");
  await hand(thread(ann).getByPlaceholder("Reply"), "paste", marked);
  await button(ann, `Remove ${marked.name}`).waitFor();
  await hand(thread(ann).getByRole("heading", { name: "Thread" }), "drop", RECORDING);
  await expect.poll(() => chosen(ann)).toEqual([marked.name, RECORDING.name]);
  await thread(ann).getByRole("button", { name: "Send" }).click();

  const dan = await signIn("dan", 1, "", PHONE);
  await link(dan, "studio").tap();
  await button(dan, /^\s*1 reply/).tap();
  await download(thread(dan), marked.name).getByText("5 B").waitFor();
  const player = thread(dan).locator("audio");
  await expect.poll(() => player.evaluate(({ duration }: HTMLAudioElement) => duration)).toBeCloseTo(1);
  await inspectPhone(dan, "team-files-thread");
  expect(await (await chat.room("dan", "GET", `${room}/messages?from=1`)).text()).not.toContain("Both of them");

  await remove(ann, RECORDING.name);
  await player.waitFor({ state: "detached" });
});
