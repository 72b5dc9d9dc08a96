/** The chat as a guest on somebody's page. */
import { expect, test } from "vitest";
import { act, button, message, PHONE, say } from "../../../examples/test/team-chat/pages.js";
import { BOB, call, create, open, post, setUp, urlOf } from "./harness.js";

setUp(1);

const unreadIn = async (room) => (await call("ann", "GET", `${room}/cursors/read`)).unread;

/** Functions that run in the page. The first one leaves, and the second one returns. */
const ABSENCES = {
  unfocused: [
    () => Object.defineProperty(document, "hasFocus", { value: () => false, configurable: true }),
    () => delete document.hasFocus && dispatchEvent(new Event("focus")),
  ],
  offscreen: [
    () => {
      const main = document.querySelector("main");
      main.style.cssText = "position: fixed; inset: 0 0 0 auto; width: 400px; translate: 100%";
      return new Promise((resolve) => new IntersectionObserver(() => setTimeout(resolve)).observe(main));
    },
    () => document.querySelector("main").removeAttribute("style"),
  ],
  idle: [
    () => {
      const { now } = Date;
      Date.now = () => now() + 121_000;
    },
    () => dispatchEvent(new Event("pointermove")),
  ],
};

test.for(Object.keys(ABSENCES))("messages stay unread while the chat is %s, and it then shows the first of them", async (how) => {
  const [leave, comeBack] = ABSENCES[how];
  const room = `away:${how}`;
  await create(room, { title: how });
  await post(BOB, room, "Hello");
  const ann = await open("ann", room);
  await expect.poll(() => unreadIn(room)).toBe(0);
  await ann.evaluate(leave);
  await post(BOB, room, "Are you there?");
  await ann.getByRole("heading", { name: "New messages" }).waitFor();
  const messages = Array.from({ length: 60 }, (_, n) => ({ id: crypto.randomUUID(), data: `Note ${n}.` }));
  await call(BOB, "POST", `${room}/messages`, { messages });
  await button(ann, "61 new messages").waitFor();
  expect(await unreadIn(room)).toBe(61);
  await ann.evaluate(comeBack);
  await expect.poll(() => unreadIn(room)).toBeLessThan(61);
  expect(await unreadIn(room)).toBeGreaterThan(20);
});

/** Replaces every text node, now and later, as a browser's translation does. */
function translate() {
  function replaceTexts() {
    const texts = [...document.querySelectorAll("main :not(font, textarea)")].flatMap((element) => [...element.childNodes]);
    for (const text of texts.filter((node) => node instanceof Text)) {
      text.replaceWith(Object.assign(document.createElement("font"), { textContent: text.data }));
    }
  }
  new MutationObserver(replaceTexts).observe(document.body, { childList: true, subtree: true });
  replaceTexts();
}

test.for([18, 19])("a translated page stays current on React %i", async (react) => {
  const room = `translated:${react}`;
  await create(room, { title: room });
  await post(BOB, room, "Hello");
  const ann = await open("ann", room, { react });
  await message(ann, "Hello").waitFor();
  await ann.evaluate(translate);
  await say(ann, "It costs **20** euros");
  await button(ann, /You: It costs 20 euros$/)
    .filter({ hasText: room })
    .waitFor();
  await act(ann, "It costs", "Edit");
  await ann.getByLabel("Edit message").fill("It costs 40 euros");
  await ann.keyboard.press("Enter");
  await message(ann, "It costs 40 euros (edited)").waitFor();
  await post(BOB, room, "Agreed");
  await button(ann, /Agreed$/)
    .filter({ hasText: room })
    .waitFor();
});

test("the tests' page reports text that a translation would break", async () => {
  const ann = await open("ann", "", { expected: /Bare text/ });
  const reported = ann.waitForEvent("console", (line) => line.type() === "error");
  await ann.evaluate(`update({ slots: { inboxHeader: ["two", "texts"] } })`);
  expect((await reported).text()).toContain('put "two" into an element');
});

test("an error stays within the chat, which starts again", async () => {
  await create("failing:1", { title: "Failing" });
  const ann = await open("ann", "failing:1", { expected: /host's mistake|client_closed|Invalid URL/ });
  await ann.getByRole("textbox").fill("A draft");
  await ann.evaluate(`update({ roomActions() { if (!globalThis.isMended) throw new Error("the host's mistake"); return []; } })`);
  await ann.getByText("Something went wrong").waitFor();
  await ann.evaluate("globalThis.isMended = true");
  await button(ann, "Retry").click();
  expect(await ann.getByRole("textbox").inputValue()).toBe("A draft");
  await ann.evaluate(`update({ url: "no address" })`);
  await ann.getByText("Something went wrong").waitFor();
});

test.for([{}, PHONE])("a router finds its own state in each entry of the history: %j", async (device) => {
  for (const title of ["First", "Second"]) await create(`routed:${title}`, { title });
  const ann = await open("ann", "", { device });
  await ann.evaluate(() => {
    const adopt = () => history.state || history.replaceState({ route: location.hash }, "");
    addEventListener("popstate", adopt);
    adopt();
  });
  await button(ann, /^First/).click();
  expect(await ann.evaluate("history.state.route")).toBe("#routed:First");
  await ann.evaluate(() => history.pushState({ route: "profile" }, "", "/profile"));
  await ann.goBack();
  await ann.getByPlaceholder("Message First").waitFor();
  await ann.goBack();
  await button(ann, /^Second/).click();
  expect(await ann.evaluate("history.state.route")).toBe("#routed:Second");
});

test("each line has its own direction, and code and mentions keep theirs", async () => {
  // The second string belongs to the left of the third.
  const samples = [
    ["شغّل هذا:\n```\n./deploy.sh --force\n```", "./deploy", "force"],
    ["> كيف الحال؟\n\nAll is well, thanks!", "All is", "!"],
    ["مرحبا\nSee you soon?", "See you", "?"],
    ["@ann رفعت Docker اليوم", "اليوم", "رفعت"],
  ];
  await create("mixed:1", { title: "Mixed" });
  for (const [text] of samples) await post(BOB, "mixed:1", text, { mentions: { users: ["ann"] } });
  const ann = await open("ann", "mixed:1");
  const leftOf = (part) =>
    message(ann, part).evaluate((article, part) => {
      const texts = document.createTreeWalker(article, NodeFilter.SHOW_TEXT);
      while (!texts.nextNode().data.includes(part));
      const start = texts.currentNode.data.indexOf(part);
      const range = new Range();
      range.setStart(texts.currentNode, start);
      range.setEnd(texts.currentNode, start + 1);
      return range.getBoundingClientRect().left;
    }, part);
  for (const [text, left, right] of samples) expect.soft(await leftOf(left), text).toBeLessThan(await leftOf(right));
});

test("a page without React mounts one conversation, with its own DOM nodes", async () => {
  await create("order:1", { title: "Order" });
  await post(BOB, "order:1", { text: "An offer", isOffer: true });
  const ann = await open("ann", "", { standalone: true });
  await ann.evaluate(`import("/standalone.js").then((module) => void Object.assign(globalThis, module))`);
  await ann.evaluate((url) => {
    function buttonOf(label) {
      const button = Object.assign(document.createElement("button"), { textContent: label });
      button.onclick = () => button.append(", done");
      return button;
    }
    const renderMessage = ({ message, body }) => (message.data.isOffer ? buttonOf("Accept") : body);
    const main = document.querySelector("main");
    const chat = mountConversation(main, { url, user: "ann", room: "order:1", renderMessage });
    globalThis.showInbox = () => {
      chat.unmount();
      mountChat(main, { url, user: "ann", slots: { inboxHeader: buttonOf("New"), inboxEnd: (query) => new Text(`Find ${query}`) } });
    };
  }, urlOf(1));
  await button(ann, "Accept").click();
  await say(ann, "Accepted");
  await message(ann, "Accepted").waitFor();
  expect(await button(ann, "Accept, done").count()).toBe(1);
  expect(await ann.getByRole("navigation").count()).toBe(0);

  await ann.evaluate("showInbox()");
  await button(ann, "New").click();
  await ann.getByRole("searchbox").fill("tutors");
  await ann.getByText("Find tutors").waitFor();
  expect(await button(ann, "New, done").count()).toBe(1);
});

test("a chat that mounts leaves the focus in the page's fields, and takes it from a button or a link", async () => {
  await create("focus:1", { title: "Focus" });
  const id = await post(BOB, "focus:1", "Hello");
  const ann = await open("ann", "", { standalone: true });
  await ann.evaluate(`import("/standalone.js").then((module) => void Object.assign(globalThis, module))`);
  await ann.evaluate(() => {
    const add = (tag, parent = document.body) => parent.appendChild(Object.assign(document.createElement(tag), { tabIndex: 0 }));
    const shadow = (mode) => document.body.appendChild(document.createElement("div")).attachShadow({ mode });
    globalThis.controls = {
      input: add("input"),
      select: add("select"),
      shadow: add("input", shadow("open")),
      closedShadow: add("input", shadow("closed")),
      frame: add("input", add("iframe").contentDocument.body),
      button: add("button"),
      shadowButton: add("button", shadow("open")),
      link: add("a"),
    };
  });
  for (const name of await ann.evaluate("Object.keys(controls)")) {
    for (const place of [{ room: "focus:1" }, { room: "focus:1", message: id }]) {
      await ann.evaluate(
        ({ name, ...options }) => {
          controls[name].focus();
          globalThis.chat = mountChat(document.querySelector("main"), options);
        },
        { name, url: urlOf(1), user: "ann", place },
      );
      await message(ann, "Hello").waitFor();
      await ann.evaluate(() => new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve))));
      const focused = ann.locator(`main ${place.message ? "article" : "textarea"}:focus`);
      if (/button|link/i.test(name)) await focused.waitFor();
      else expect.soft(await focused.count(), `${name} ${place.message}`).toBe(0);
      await ann.evaluate("chat.unmount()");
    }
  }
});
