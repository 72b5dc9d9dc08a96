/** Three people use the team chat in Chromium, each on another node. SCREENSHOTS=FOLDER keeps pictures. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import type { Page } from "playwright-core";
import { expect, onTestFinished, test } from "vitest";

import { isOnDisk } from "../../../clients/console/test/chromium.js";
import { act, badge, button, goOffline, goOnline, inspect, link, message, openBrowser, react, remove, say, texts } from "./pages.js";
import { startChat } from "./start.js";

const MARKUP = "The heading still says <b>Beta</b>";

async function manage(page: Page, user: string, action: string): Promise<void> {
  await button(page, /Members$/).click();
  const control = page.getByRole("listitem").filter({ hasText: user }).getByRole("button", { name: action });
  await control.click();
  await control.waitFor({ state: "detached" });
  await button(page, "Close").click();
}

async function createChannel(page: Page, name: string, isPrivate: boolean): Promise<void> {
  await button(page, "Add a channel").click();
  await page.keyboard.type(name);
  await page.getByLabel("Private").setChecked(isPrivate);
  await button(page, "Create").click();
  await page.getByRole("heading", { name }).waitFor();
}

/** An OpenAI-compatible server whose answers the test writes, so that it decides what happens in the middle of one. */
async function startBot() {
  const answers: ServerResponse[] = [];
  const server = createServer((_request, response) => answers.push(response.writeHead(200, { "Content-Type": "text/event-stream" })));
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  async function write(answer: number, content: string, finish_reason: "stop" | null = null): Promise<void> {
    await expect.poll(() => answers[answer]).toBeDefined();
    answers[answer]!.write(`data: ${JSON.stringify({ choices: [{ delta: { content }, finish_reason }] })}\n\n`);
    if (finish_reason) answers[answer]!.end("data: [DONE]\n\n");
  }
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`, answers, write };
}

test("invite, chat, edit, mute and remove a member, ask the bot, and lose the owner", { timeout: 600_000 }, async () => {
  const bot = await startBot();
  const chat = await startChat(3, { CHAT_BOT_URL: bot.url });
  onTestFinished(chat.stop);
  const { signIn, errors } = await openBrowser(chat.origin);
  const [ann, bob, carol] = [await signIn("ann", 1), await signIn("bob", 2), await signIn("carol", 3)];

  // A public channel is there for everybody to join.
  await createChannel(bob, "design", false);
  await button(ann, "Add a channel").click();
  await button(ann, "Join").click();
  await ann.getByRole("heading", { name: "design" }).waitFor();

  // An invitation appears at once, and so do unread messages.
  await createChannel(ann, "launch", true);
  for (const user of ["bob", "carol", "dan"]) await manage(ann, user, "Invite");
  const room = new URL(ann.url()).hash.slice(1);
  await say(ann, "The release is on Tuesday.");
  await expect.poll(() => badge(bob, "launch")).toBe(1);
  for (const page of [bob, carol]) await link(page, "launch").click();
  await link(bob, "launch").locator("mark").waitFor({ state: "detached" });

  // Without a current list of members, a manager can invite nobody, least of all herself.
  await goOffline(ann);
  await button(ann, /Members$/).click();
  await ann.getByText("ann added dan").waitFor();
  expect(await button(ann, /Invite|Remove|Leave|Make manager/).count()).toBe(0);
  await goOnline(ann);
  await button(ann, "Remove").first().waitFor();
  await inspect(ann, "team-members");
  await button(ann, "Close").click();

  // Typing, markup that stays text, an edit, reactions and a deletion.
  await expect
    .poll(async () => {
      await bob.getByPlaceholder("Message launch").press("x");
      return ann.getByRole("status").textContent();
    })
    .toBe("bob is typing…");
  await say(bob, MARKUP);
  await act(ann, "Tuesday", "Edit");
  await ann.getByLabel("Edit message").fill("The release is on Thursday.");
  await ann.keyboard.press("Enter");
  for (const page of [bob, carol]) await react(page, "Thursday", "🎉");
  await button(ann, "🎉 2").waitFor();
  await button(bob, "🎉 2").click();
  await button(ann, "🎉 1").waitFor();
  await say(carol, "Wrong channel");
  await remove(carol, "Wrong channel");
  const expected = ["The release is on Thursday. (edited)", MARKUP, "This message was deleted"];
  for (const page of [ann, bob, carol]) await expect.poll(() => texts(page)).toEqual(expected);

  // A manager mutes Bob, whose message from the tunnel is refused. She also sets the topic.
  await goOffline(bob);
  await say(bob, "From the tunnel");
  await manage(ann, "bob", "Mute 1 h");
  await goOnline(bob);
  await message(bob, "From the tunnel").getByText("Not sent: A manager has muted you here until").waitFor();
  await bob.getByText(/^A manager has muted you/).waitFor();
  await inspect(bob, "team-muted");
  await button(bob, "Discard").click();
  await manage(ann, "bob", "Unmute");
  await bob.getByPlaceholder("Message launch").waitFor();
  await button(ann, "Settings").click();
  await ann.getByLabel("Topic").fill("Version 2");
  await button(ann, "Save").click();
  await bob.getByText("Version 2").waitFor();

  // Carol is removed while she is offline. Her message is refused, and her copy of the channel is gone.
  await goOffline(carol);
  await say(carol, "Am I still here?");
  await carol.getByText("Waiting to be sent").waitFor();
  await inspect(carol, "team-offline");
  await manage(ann, "carol", "Remove");
  await goOnline(carol);
  await carol.getByText("Not sent: Am I still here?").waitFor();
  expect([await link(carol, "launch").count(), await texts(carol)]).toEqual([0, []]);
  await inspect(carol, "team-removed");

  await link(carol, "ann").click();
  await carol.getByRole("heading", { name: "ann", exact: true }).waitFor();
  await carol.getByPlaceholder("Message ann").fill("Good luck with the release!");
  await link(carol, "general").click();
  expect(await carol.getByPlaceholder("Message general").inputValue()).toBe("");
  await carol.reload();
  await link(carol, "ann").click();
  await carol.getByPlaceholder("Message ann").press("Enter");
  await expect.poll(() => badge(ann, "carol")).toBe(1);
  await carol.getByText("Sent", { exact: true }).waitFor();

  // The bot's answer survives a reload, and any member can stop one.
  await say(ann, "@bot What is left?");
  await bot.write(0, "Write the");
  await message(ann, "Write the").waitFor();
  await ann.reload();
  await bot.write(0, " release");
  await message(ann, "Write the release").waitFor();
  await inspect(ann, "team-streaming");
  await bot.write(0, " notes.", "stop");
  await button(ann, "Stop").waitFor({ state: "detached" });
  await say(ann, "@bot A poem, please");
  await bot.write(1, "Roses");
  await message(bob, "Roses").getByRole("button", { name: "Stop" }).click();
  await message(ann, "The answer was stopped.").waitFor();
  expected.push("@bot What is left?", "Write the release notes.", "@bot A poem, please", "Roses");

  // The channel's owner dies during an answer, while Bob writes offline. Each message arrives once, and the bot is not asked again.
  await say(ann, "@bot And then?");
  await bot.write(2, "Then");
  await expect.poll(async () => (await texts(ann)).at(-1)).toBe("Then");
  await goOffline(bob);
  await say(bob, "Fixed the heading on the train.");
  const { owner } = await (await chat.room("ann", "GET", room)).json();
  const [, pid] = new RegExp(`│ ${owner} +http.* (\\d+) +│`).exec(readFileSync(chat.log, "utf8")) ?? [];
  process.kill(Number(pid), "SIGKILL");
  await say(ann, "Is anything left to do?");
  await message(ann, "anything left").locator(".rk-pending").waitFor({ state: "detached" });
  await goOnline(bob);
  expected.push("@bot And then?", "Then", "Is anything left to do?", "Fixed the heading on the train.");
  for (const page of [ann, bob]) {
    // The list renders only what fits.
    await page.setViewportSize({ width: 1280, height: 1400 });
    await expect.poll(() => texts(page)).toEqual(expected);
  }
  await message(bob, "The answer was interrupted.").waitFor();
  expect(bot.answers).toHaveLength(3);
  await inspect(ann, "team-chat");

  // A phone shows the list instead of the conversation.
  await ann.setViewportSize({ width: 390, height: 800 });
  await button(ann, "All conversations").click();
  await inspect(ann, "team-list");
  await link(ann, "carol").click();
  await message(ann, "Good luck").waitFor();
  await carol.getByText("Seen", { exact: true }).waitFor();
  await inspect(carol, "team-seen");

  // Signing out removes the drafts and the messages from the device.
  await carol.getByPlaceholder("Message ann").fill("A secret");
  await button(carol, "Sign out").click();
  await carol.getByText("Choose a demo user").waitFor();
  expect([await carol.evaluate(() => JSON.stringify(localStorage)), await isOnDisk(carol, "Good luck")]).toEqual([
    expect.not.stringContaining("A secret"),
    false,
  ]);
  expect(errors).toEqual([]);
});
