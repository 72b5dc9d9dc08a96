/** Both layouts in the engines that Playwright cannot drive here. Scripts in the page stand in for the user. */
import { expect, onTestFinished, test } from "vitest";
import { launchFirefox, launchWebKit } from "../../typescript/test/support/launch.js";
import { BOB, call, create, post, setUp, site, urlOf } from "./harness.js";

setUp(1);

/** Runs in the page. */
function installHelpers() {
  const errors = [];
  // The virtualiser renders rows while it measures others. Browsers report that those wait for the next frame.
  addEventListener("error", ({ message }) => message.startsWith("ResizeObserver loop") || errors.push(message));
  console.error = (...parts) => errors.push(parts.join(" "));
  const find = (selector, text = "") => [...document.querySelectorAll(selector)].findLast((one) => one.textContent.includes(text));
  function type(selector, text) {
    find(selector).focus();
    document.execCommand("insertText", false, text);
  }
  async function attachPicture() {
    const canvas = document.createElement("canvas");
    canvas.getContext("2d").fillRect(0, 0, 300, 150);
    const chosen = new DataTransfer();
    chosen.items.add(new File([await new Promise((resolve) => canvas.toBlob(resolve))], "wide.png", { type: "image/png" }));
    Object.assign(find("input[type=file]"), { files: chosen.files }).dispatchEvent(new Event("change", { bubbles: true }));
  }
  Object.assign(globalThis, { errors, find, type, attachPicture, boxOf: (...target) => find(...target)?.getBoundingClientRect() });
}

test.for(Object.entries({ Firefox: launchFirefox, WebKit: launchWebKit }))("the chat works in %s", async ([engine, launch]) => {
  const room = `engine:${engine}`;
  await create(room, { title: engine }, [BOB, "mia"]);
  const messages = Array.from({ length: 60 }, (_, n) => ({ id: crypto.randomUUID(), data: `Note ${n}.` }));
  await call("ann", "POST", `${room}/messages`, { messages });
  const ref = await post(BOB, room, "Who wins?");
  const browser = await launch();
  onTestFinished(() => browser.close());
  const page = await browser.newPage({ background: false });
  await page.goto(site.addressOf({ user: "ann", url: urlOf(1), layout: "bubbles" }, room));
  const run = (script) => page.evaluate(`void (${script})`);
  const until = (condition) => expect.poll(() => page.evaluate(`Boolean(${condition})`), { message: condition, interval: 100 }).toBe(true);
  await run(`(${installHelpers})()`);

  await until(`find("article", "Who wins?")?.checkVisibility({ visibilityProperty: true })`);
  await expect.poll(async () => (await call("ann", "GET", `${room}/cursors/read`)).unread).toBe(0);
  await run(`find("article", "Who wins?").focus()`);
  await until(`find("[aria-label=Reply]")`);
  await run(`find("[aria-label=Reply]").click()`);
  await run(`type("textarea", "We\\ndo\\nwin")`);
  await until(`boxOf("textarea").height > 60 && boxOf("article").bottom < boxOf(".rk-replying").top`);
  await run(`find("[aria-label=Emoji]").click()`);
  await until(`find(".rk-picker input")`);
  await run(`type(".rk-picker input", "trophy")`);
  await until(`find("[aria-label=trophy]")`);
  await run(`find("[aria-label=trophy]").click()`);
  await until(`find("textarea").value.endsWith("🏆")`);
  await run(`find("[aria-label=Send]").click()`);
  await expect
    .poll(async () => (await call("ann", "GET", `${room}/messages`)).items.at(-1))
    .toMatchObject({ ref, data: { text: "We\ndo\nwin🏆" } });
  await until(`boxOf("article", "🏆").left > boxOf("[data-side=member]").right && boxOf("textarea").height < 50`);
  await until(`boxOf("article", "🏆").bottom < boxOf("textarea").top`);
  await until(`getComputedStyle(find(".rk-bubble", "🏆")).backgroundColor.startsWith("oklch")`);

  await run(`attachPicture()`);
  await until(`find(".rk-chosen")`);
  await run(`find("[aria-label=Send]").click()`);
  await until(`find(".rk-picture img")?.naturalWidth > 0 && !find("progress") && boxOf(".rk-picture").width > boxOf(".rk-picture").height`);

  await run(`update({ layout: "list" })`);
  await until(`boxOf("article", "🏆").left === boxOf("[data-side=member]").left && find(".rk-quote", "Who wins?")`);
  await run(`find("article", "🏆").dispatchEvent(new KeyboardEvent("keydown", { key: "Enter", bubbles: true }))`);
  await until(`find("[aria-label=Thread]", "No replies yet")`);
  await run("history.back()");
  await until(`!find("[aria-label=Thread]")`);
  expect(await page.evaluate("errors.join()")).toBe("");
});
