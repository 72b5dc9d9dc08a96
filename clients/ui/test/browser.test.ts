/** The chat in a host page, in StrictMode, on three nodes. The team chat's tests cover more of its use. */
import { readFileSync } from "node:fs";
import { expect, onTestFinished, test } from "vitest";
import { act, button, message, PHONE, react, say, scrollToStart, thread } from "../../../examples/test/team-chat/pages.js";
import { takePhoto } from "../../../examples/test/team-chat/samples.js";
import { isOnDisk, picture } from "../../console/test/chromium.js";
import { launchFirefox } from "../../typescript/test/support/launch.js";
import { BOB, call, create, expectAccessible, inspect, nodes, open, post, setUp, site, urlOf } from "./harness.js";

setUp(3);

async function sendPhoto(page, text) {
  await page.locator("input[type=file]").setInputFiles(await takePhoto(page, "meadow.jpg"));
  await say(page, text);
  await message(page, text).locator("img").waitFor();
  await page.getByRole("progressbar").waitFor({ state: "detached" });
}

test("two people talk by name, on React 19 and 18, with a photo that Back closes", async () => {
  await create("dm:1", { direct: true });
  await create("class:1", { title: "Watercolour class", topic: "Tuesdays at six" }, [BOB, "noor"]);
  await post("noor", "class:1", "Which brushes should I bring?");
  await post(BOB, "dm:1", "How did the **landscape** turn out?");
  const ann = await open("ann", "");
  const line = button(ann, /^Bob Ray/);
  await line.focus();
  await post("noor", "class:1", "And which paper?");
  await ann.getByText("And which paper?").waitFor();
  await inspect(ann, "inbox");
  await ann.keyboard.press("Enter");
  await ann.getByPlaceholder("Message Bob Ray").waitFor();
  await sendPhoto(ann, "Here is my first try.");
  await ann.keyboard.type("What do you think, @ra");
  await ann.getByRole("option", { name: "Bob Ray" }).waitFor();
  await inspect(ann, "suggestions");
  await ann.keyboard.press("Enter");
  await ann.keyboard.press("Enter");

  const bob = await open(BOB, "", { device: PHONE, react: 18 });
  await button(bob, /^Ann Lee/)
    .getByText("@1")
    .tap();
  await ann.getByText("Seen", { exact: true }).waitFor();
  await button(bob, "meadow.jpg").tap();
  await bob.getByRole("dialog").waitFor();
  await bob.goBack();
  await bob.getByRole("dialog").waitFor({ state: "detached" });
  await react(bob, "first try", "🎉");
  await act(bob, "first try", "Reply in thread");
  await thread(bob).getByPlaceholder("Reply").fill("A good start! Let the sky dry first.");
  await thread(bob).getByLabel("Send").tap();
  await bob.goBack();
  await button(bob, "All conversations").tap();
  await button(bob, /^Ann Lee/)
    .and(bob.locator(":focus"))
    .waitFor();

  await message(ann, "What do you").hover();
  await button(ann, "More actions").click();
  await inspect(ann, "menu");
  await ann.getByRole("menuitem", { name: "Delete" }).click();
  await inspect(ann, "dialog");
  await button(ann, "Cancel").click();
  await button(ann, /^1 reply/).click();
  await message(thread(ann), "good start").waitFor();
  await inspect(ann, "thread");
});

test("offline, a reloaded conversation has its photo and its members; signing out deletes them", async () => {
  await create("class:2", { title: "Offline" }, ["a1", "a2", "a3", "a4", "eve"]);
  const eve = await open("eve", "class:2");
  await sendPhoto(eve, "A meadow");
  const ann = await open("ann", "class:2");
  await expect.poll(() => ann.getByRole("img", { name: "meadow.jpg" }).evaluate((image) => image.naturalWidth)).toBeGreaterThan(0);
  await expect.poll(() => ann.evaluate(() => JSON.stringify(localStorage))).toMatch(/a4\W+ann\W+eve/);
  for (const text of ["A meadow", '"name":"class:2"']) await expect.poll(() => isOnDisk(ann, text)).toBe(true);

  let isOffline = true;
  await ann.routeWebSocket(/./, (socket) => (isOffline ? socket.close() : socket.connectToServer()));
  await ann.route(/\/v1\//, (route) => route.abort());
  await ann.evaluate(() => sessionStorage.setItem("isBackendDown", "1"));
  await ann.reload();
  await ann.getByPlaceholder("Message Offline").pressSequentially("Lovely, @<");
  await ann.getByRole("option", { name: "<b>*Eve*</b>" }).click();
  await ann.keyboard.press("Enter");
  await expect.poll(() => ann.getByRole("img", { name: "meadow.jpg" }).evaluate((image) => image.naturalWidth)).toBeGreaterThan(0);
  isOffline = false;
  await ann.evaluate(() => dispatchEvent(new Event("online")));
  await eve.locator(".rk-mentioned mark", { hasText: "@<b>*Eve*</b>" }).waitFor();

  await eve.evaluate("root.unmount()");
  for (const [user, page] of Object.entries({ ann, eve })) {
    await page.evaluate(`wipeChat("${user}")`);
    expect(await isOnDisk(page, "A meadow")).toBe(false);
    expect(await page.evaluate(() => JSON.stringify(localStorage))).not.toContain("roomkeeper-ui");
  }
  await expect.poll(() => ann.getByText("Loading…").count()).toBe(0);
});

test("a draft keeps its file during a look at the inbox, and leaves the other tab when it is sent", async () => {
  await create("class:5", { title: "Drafts" });
  const ann = await open("ann", "class:5", { device: PHONE });
  await ann.locator("input[type=file]").setInputFiles({ name: "notes.txt", mimeType: "text/plain", buffer: Buffer.from("Notes") });
  await ann.getByRole("textbox").pressSequentially("Two\nlines");
  await button(ann, "All conversations").tap();
  await button(ann, /^Drafts/).tap();
  const [tab] = await Promise.all([ann.waitForEvent("popup"), ann.evaluate("void open(location.href)")]);
  await expect.poll(() => tab.getByRole("textbox").inputValue()).toBe("Two\nlines");
  await button(ann, "Send").tap();
  await message(tab, "lines").getByText("notes.txt").waitFor();
  await expect.poll(() => tab.getByRole("textbox").inputValue()).toBe("");
});

test("a draft remembers which of two namesakes it mentions", async () => {
  await create("class:namesakes", { title: "Namesakes" }, [BOB, "ray"]);
  const ann = await open("ann", "class:namesakes");
  await ann.getByRole("textbox").pressSequentially("Thanks @Bo");
  await ann.getByRole("option", { name: "Bob Ray" }).nth(1).click();
  await ann.reload();
  await button(ann, "Send").click();
  const mentioned = async () => (await call("ann", "GET", "class:namesakes/messages")).items.at(-1)?.mentions?.users;
  await expect.poll(mentioned).toEqual(["ray"]);
});

test("a name without spaces fits a phone's suggestions, and leaves the empty field one line high", async () => {
  const name = "w".repeat(60);
  await create("class:long-name", { title: name }, [name]);
  const ann = await open("ann", "class:long-name", { device: PHONE });
  const field = ann.getByRole("textbox", { name });
  const empty = await field.boundingBox();
  await field.pressSequentially("@w");
  const suggestion = await ann.getByRole("option").locator("bdi").boundingBox();
  await picture(ann, "ui-long-name");
  expect.soft(suggestion.x + suggestion.width).toBeLessThan(PHONE.viewport.width);
  expect((await field.boundingBox()).height).toBe(empty.height);
});

test("an unfinished edit survives a visit to a distant message, and to another conversation", async () => {
  await create("class:elsewhere", { title: "Elsewhere" });
  await create("class:6", { title: "Edits" });
  const messages = Array.from({ length: 90 }, (_, n) => ({ id: crypto.randomUUID(), data: `Note ${n}.` }));
  await call("ann", "POST", "class:6/messages", { messages });
  const ann = await open("ann", "class:6");
  await act(ann, "Note 89.", "Edit");
  await ann.getByLabel("Edit message").fill("Half a correction");
  await scrollToStart(ann);
  await message(ann, "Note 3.").click();
  await button(ann, "Jump to latest").click();
  expect(await ann.getByLabel("Edit message").inputValue()).toBe("Half a correction");

  async function leaveAndReturn() {
    await button(ann, /^Elsewhere/).click();
    await ann.getByRole("textbox", { name: "Elsewhere" }).waitFor();
    await button(ann, /^Edits/).click();
    await message(ann, "Note 88.").waitFor();
  }
  await leaveAndReturn();
  expect(await ann.getByLabel("Edit message").count()).toBe(1);
  expect(await ann.getByLabel("Edit message").inputValue()).toBe("Half a correction");
  await ann.getByLabel("Edit message").press("Escape");
  await leaveAndReturn();
  expect(await ann.getByLabel("Edit message").count()).toBe(0);
});

test("a message that is being edited stays on the screen while others arrive", async () => {
  await create("class:busy", { title: "Busy" });
  await post("ann", "class:busy", "A typo");
  const ann = await open("ann", "class:busy");
  await act(ann, "A typo", "Edit");
  await ann.getByLabel("Edit message").fill("No typo");
  const messages = Array.from({ length: 40 }, (_, n) => ({ id: crypto.randomUUID(), data: `Note ${n}.` }));
  await call(BOB, "POST", "class:busy/messages", { messages });
  await button(ann, /new messages$/).waitFor();
  expect((await ann.getByLabel("Edit message").boundingBox()).y).toBeGreaterThan(0);
});

test.for(["offline", "hidden"])("a reader who was %s returns to the first message that arrived meanwhile", async (how) => {
  const room = `class:${how}`;
  await create(room, { title: `Away ${how}` });
  await post(BOB, room, "Hello");
  const ann = await open("ann", room);
  const unread = async () => (await call("ann", "GET", `${room}/cursors/read`)).unread;
  await expect.poll(unread).toBe(0);
  async function setAway(isAway) {
    if (how === "offline") return ann.context().setOffline(isAway);
    await ann.evaluate((value) => {
      Object.defineProperty(document, "hidden", { value, configurable: true });
      document.dispatchEvent(new Event("visibilitychange"));
    }, isAway);
  }

  await setAway(true);
  if (how === "offline") await ann.getByText("You are offline").waitFor();
  const messages = Array.from({ length: 250 }, (_, n) => ({ id: crypto.randomUUID(), data: `Note ${n}.` }));
  await call(BOB, "POST", `${room}/messages`, { messages });
  if (how === "hidden") await button(ann, /^Away hidden.*Note 249/).waitFor();
  await setAway(false);
  await expect.poll(unread).toBeLessThan(250);
  expect(await unread()).toBeGreaterThan(200);
  await ann.getByRole("heading", { name: "New messages" }).waitFor();
  await button(ann, /new messages$/).click();
  await expect.poll(unread).toBe(0);
});

test("a message is seen although its answer came from elsewhere, and the conversation keeps a name when the partner leaves", async () => {
  await create("dm:seen", { direct: true });
  await post("ann", "dm:seen", "Are you there?");
  await post(BOB, "dm:seen", "Yes, by mail.");
  const ann = await open("ann", "dm:seen");
  await open(BOB, "dm:seen");
  await ann.getByText("Seen", { exact: true }).waitFor();
  await call(BOB, "POST", "dm:seen/revoke", {});
  await ann.getByRole("heading", { name: "Only you" }).waitFor();
});

test("a room opens at an unread quoted reply to an old message, after many own messages", async () => {
  await create("class:news", { title: "Announcements" });
  const messages = Array.from({ length: 250 }, (_, n) => ({ id: crypto.randomUUID(), data: `Note ${n}.` }));
  await call("ann", "POST", "class:news/messages", { messages });
  await post(BOB, "class:news", "A late answer", { ref: messages[0].id });
  const ann = await open("ann", "class:news");
  await message(ann, "A late answer").getByText("Note 0.").waitFor();
  await post(BOB, "class:news", "Look, @ann", { ref: messages[0].id, thread: true, mentions: { users: ["ann"] } });
  const line = ann.getByRole("link", { name: "Bob Ray mentioned you in a thread: Look, @ann" });
  await line.waitFor();
  await inspect(ann, "reply-line");
  await line.click();
  await message(thread(ann), "Look").waitFor();
});

test("offline, a conversation that the device lacks shows what the user sends", async () => {
  await create("class:7", { title: "Unopened" });
  const ann = await open("ann", "");
  await expect.poll(() => isOnDisk(ann, '"name":"class:7"')).toBe(true);
  await ann.routeWebSocket(/./, (socket) => socket.close());
  await ann.route(/\/v1\//, (route) => route.abort());
  await ann.reload();
  await button(ann, /^Unopened/).click();
  await say(ann, "On my way");
  await message(ann, "On my way").getByText("Waiting to be sent").waitFor();
  expect(await ann.getByText("This is the start").count()).toBe(0);
});

test("replies to old messages count in the inbox, until a button has led to each of their threads", async () => {
  await create("class:4", { title: "Homework" });
  const roots = [await post("ann", "class:4", "First question"), await post("ann", "class:4", "Second question")];
  const messages = Array.from({ length: 200 }, (_, n) => ({ id: crypto.randomUUID(), data: `Note ${n}.` }));
  await call("ann", "POST", "class:4/messages", { messages });
  for (const ref of roots) await post(BOB, "class:4", "An answer", { ref, thread: true });
  const ann = await open("ann", "");
  await button(ann, /^Homework.*2 unread replies 2$/).click();
  await button(ann, "2 unread replies").click();
  await message(thread(ann), "Second question").waitFor();
  await button(ann, /^Homework.*1 unread reply 1$/).waitFor();
  await inspect(ann, "replies");
  await button(ann, "1 unread reply").click();
  await message(thread(ann), "First question").waitFor();
  await button(ann, /^Homework.*Note 199\.$/).waitFor();
});

test("a thread that is read on another device loses its mark, and its numbers stay as typed", async () => {
  await create("dm:4", { direct: true });
  const ref = await post("ann", "dm:4", "Which ones?");
  const desk = await open("ann", "dm:4", { url: [1, 2].map(urlOf).join() });
  await message(desk, "Which ones?").waitFor();
  await post(BOB, "dm:4", "3) x\n17) 2*3*4\n+ 5", { ref, thread: true });
  await button(desk, "1 reply 1 new").waitFor();
  await button(desk, "1 unread reply").waitFor();
  const laptop = await open("ann", `dm:4?thread=${ref}`);
  await expect.poll(() => laptop.getByRole("log").getByRole("listitem").allTextContents()).toEqual(["3) x", "17) 2*3*4", "+ 5"]);
  await picture(laptop, "ui-numbers");
  await button(desk, "1 reply").waitFor();
});

test("right to left mirrors the layout, and an input method's Enter sends nothing", async () => {
  await create("dm:2", { direct: true }, ["noor"]);
  await post("noor", "dm:2", "مرحبا، متى يبدأ الدرس؟");
  await post("ann", "dm:2", "At six (as always)!");
  const ann = await open("ann", "dm:2", { locale: "ar", texts: { inbox: "الرسائل" } });
  await ann.evaluate(() => document.documentElement.setAttribute("dir", "rtl"));
  const left = async (locator) => (await locator.boundingBox()).x;
  const row = message(ann, "At six");
  expect(await left(ann.getByRole("navigation", { name: "الرسائل" }))).toBeGreaterThan(await left(row));
  expect(await left(row.locator(".rk-avatar"))).toBeGreaterThan(await left(row.locator(".rk-body")));

  const field = ann.getByRole("textbox");
  const session = await ann.context().newCDPSession(ann);
  await field.focus();
  await session.send("Input.imeSetComposition", { text: "にほん", selectionStart: 3, selectionEnd: 3 });
  await session.send("Input.dispatchKeyEvent", { type: "rawKeyDown", key: "Enter" });
  await session.send("Input.insertText", { text: "日本" });
  // Safari's order of events.
  await session.send("Input.dispatchKeyEvent", { type: "rawKeyDown", key: "Enter", windowsVirtualKeyCode: 229 });
  expect(await field.inputValue()).toBe("日本");
  await field.press("Enter");
  await act(ann, "日本", "React");
  expect(await ann.getByRole("article").count()).toBe(3);
  await inspect(ann, "rtl");
});

test("the parts work alone in an open room, whatever data it has, and no style reaches the host", async () => {
  const root = await post("ann", "lobby", { type: "offer", price: 5 });
  for (const data of [{ type: "offer" }, { text: 5 }, [1]]) await post("eve", "lobby", data);
  const ann = await open("ann", "", { parts: { room: "lobby", thread: root }, theme: "dark", expected: /toFixed/ });
  await message(thread(ann), "5.00 euros").waitFor();
  await expect.poll(() => message(ann, "cannot be shown").count()).toBe(3);
  await ann.locator(".composer textarea").fill("one two three four five six seven eight nine");
  await ann.keyboard.press("Enter");
  await message(ann, "nine").filter({ hasNotText: "Waiting" }).waitFor();
  await ann.locator(".search input").fill("one two three four five six seven eight nine");
  await ann.locator(".search a").click();
  expect(await ann.evaluate("[place.room, location.hash]")).toEqual(["lobby", ""]);
  await picture(ann, "ui-parts");

  const styled = await ann.evaluate(() => {
    const copy = document.body.appendChild(document.querySelector("main").cloneNode(true));
    for (const element of copy.querySelectorAll("[class]")) element.removeAttribute("class");
    const selectorsOf = (rule) => rule.selectorText ?? [...(rule.cssRules ?? [])].flatMap(selectorsOf);
    const matched = selectorsOf(document.styleSheets[0]).flatMap((selector) => [...document.querySelectorAll(selector)]);
    return [...new Set(matched.map((element) => (element.closest(".rk") ? "the chat" : element.tagName)))];
  });
  expect(styled).toEqual(["the chat"]);
});

test("a room of 100,000 messages needs few elements, wherever the reader is", async () => {
  await create("class:3", { title: "Archive" });
  const ids = Array.from({ length: 100_000 }, () => crypto.randomUUID());
  for (let start = 0; start < ids.length; start += 1000) {
    const messages = ids.slice(start, start + 1000).map((id, n) => ({ id, data: `Note ${start + n}.` }));
    await call("ann", "POST", "class:3/messages", { messages });
  }
  const bob = await open(BOB, "class:3");
  const counts = [];
  async function countAt(note) {
    await message(bob, `Note ${note}.`).waitFor();
    counts.push(await bob.locator("*").count());
  }
  await countAt(0);
  await bob.evaluate((id) => location.assign(`#class:3?message=${id}`), ids[50_000]);
  await countAt(50_000);
  await expect
    .poll(async () => {
      await bob.getByRole("log").evaluate((log) => log.scrollTo(0, 0));
      counts.push(await bob.locator("*").count());
      return Number(/\d+/.exec(await bob.locator(".rk-body").first().textContent()));
    })
    .toBeLessThan(49_000);
  await button(bob, /new messages|Jump to latest/).click();
  await countAt(99_999);
  console.log(`At most ${Math.max(...counts)} elements`);
  expect(Math.max(...counts)).toBeLessThan(1500);
});

test("Chromium and Firefox carry on when their node freezes", async () => {
  await create("dm:3", { direct: true });
  await post("ann", "dm:3", "Before");
  const { owner } = await call("ann", "GET", "dm:3");
  const url = [owner, ...[1, 2, 3].filter((node) => node !== owner)].map(urlOf);
  const firefox = await launchFirefox();
  onTestFinished(() => firefox.close());
  const bob = await firefox.newPage({ background: false });
  await bob.goto(site.addressOf({ user: BOB, url }, "dm:3"));
  const ann = await open("ann", "dm:3", { url });
  async function expectStored(...texts) {
    const shown = `[...document.querySelectorAll(".rk-body, article .rk-pending")].map((one) => one.innerText).sort().join()`;
    for (const page of [ann, bob]) await expect.poll(() => page.evaluate(shown), { interval: 250, timeout: 120_000 }).toBe(texts.join());
  }
  await expectStored("Before");

  const pid = Number(new RegExp(`│ ${owner} +http.* (\\d+) +│`).exec(readFileSync(nodes.log, "utf8"))[1]);
  process.kill(pid, "SIGSTOP");
  onTestFinished(() => void process.kill(pid, "SIGCONT"));
  await say(ann, "From Chromium");
  await bob.evaluate(`document.querySelector("textarea").focus(); void document.execCommand("insertText", false, "From Firefox")`);
  await bob.evaluate(`document.querySelector("[aria-label=Send]").click()`);
  await expectStored("Before", "From Chromium", "From Firefox");
  await expectAccessible(bob);

  const dialled = ann.waitForEvent("websocket");
  await ann.reload();
  expect(new URL((await dialled).url()).port).not.toBe(new URL(url[0]).port);
});
