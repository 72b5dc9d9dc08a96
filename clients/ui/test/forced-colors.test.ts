/** Forced colours, such as Windows' contrast themes, remove backgrounds and shadows. No state may depend on those alone. */
import { expect, test } from "vitest";
import { act, message } from "../../../examples/test/team-chat/pages.js";
import { picture } from "../../console/test/chromium.js";
import { BOB, create, open, post, setUp } from "./harness.js";

setUp(1);

/** Expects that a change to the element, which is undone afterwards, changes its pixels. */
async function expectVisible(element, attribute: string, value: string): Promise<void> {
  const set = (text) => element.evaluate((node, [name, text]) => Reflect.set(node, name, text), [attribute, text]);
  const original = await element.evaluate((node, name) => node[name], attribute);
  const clip = await element.boundingBox();
  const before = await element.page().screenshot({ clip });
  await set(value);
  const after = await element.page().screenshot({ clip });
  await set(original);
  expect.soft(before.equals(after), `${attribute} of ${element}`).toBe(false);
}

const edgeOf = (element) => element.evaluate((node) => getComputedStyle(node).borderLeftWidth);

test.for([
  ["bubbles", "dark"],
  ["list", "light"],
])("counts, selections and edges stay visible in the layout %s, %s", async ([layout, colorScheme]) => {
  const room = `${layout}:open`;
  await create(`${layout}:unread`, { title: "Book club" });
  await post(BOB, `${layout}:unread`, "@Ann Lee coffee?", { mentions: { users: ["ann"] } });
  await create(room, { title: "Saturday hike" }, [BOB, "mia"]);
  const ref = await post("ann", room, "Who brings the `coffee`?");
  await post(BOB, room, "I do", { ref });
  await post("mia", room, "Thanks, @Ann Lee", { mentions: { users: ["ann"] } });
  await post("ann", room, { type: "react", emoji: "👍", isOn: true }, { ref, unread: false });
  await post("mia", room, { type: "react", emoji: "🎉", isOn: true }, { ref, unread: false });
  const ann = await open("ann", room, { layout, device: { forcedColors: "active", colorScheme } });
  await message(ann, "Thanks").waitFor();

  await expectVisible(ann.locator(`[data-room="${layout}:unread"] mark`), "textContent", "7");
  await expectVisible(ann.locator(`[data-room="${room}"]`), "ariaCurrent", "false");
  await expectVisible(ann.getByRole("button", { name: "👍 1" }), "ariaPressed", "false");
  await expectVisible(message(ann, "Thanks"), "className", "rk-message");
  await expectVisible(message(ann, "Thanks"), "ariaCurrent", "true");
  if (layout === "bubbles") {
    for (const part of [".rk-bubble", ".rk-quote"]) expect.soft(await edgeOf(message(ann, "I do").locator(part)), part).not.toBe("0px");
  }
  await ann.getByRole("textbox").fill("@");
  await expectVisible(ann.getByRole("option").first(), "ariaSelected", "false");
  await picture(ann, `forced-${layout}`);

  await ann.getByRole("textbox").fill("");
  await ann.getByRole("searchbox").fill("coffee");
  await expectVisible(ann.locator(".rk-hit mark").first(), "textContent", "toffee");
  await act(ann, "Thanks", "More actions");
  const backgroundOf = (selector) => ann.locator(selector).evaluate((node) => getComputedStyle(node).backgroundColor);
  expect(await backgroundOf(".rk-menu [data-highlighted]")).not.toBe(await backgroundOf(".rk-menu"));
  await picture(ann, `forced-${layout}-menu`);
  if (layout === "list") return;

  await ann.keyboard.press("Escape");
  await ann.getByRole("button", { name: "Emoji", exact: true }).click();
  await ann.locator(".rk-picker [frimousse-emoji]:visible").nth(3).hover();
  expect(await backgroundOf(".rk-picker [data-active]")).not.toBe(await backgroundOf(".rk-picker"));
  await picture(ann, "forced-picker");
});
