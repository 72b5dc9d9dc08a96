/** Web Push in the team chat, in Chromium, while the room's owner dies. SCREENSHOTS=FOLDER keeps pictures. */
import type { Page } from "playwright-core";
import { expect, onTestFinished, test } from "vitest";

import { killNode } from "../../../clients/typescript/test/support/nodes.js";
import { act, button, inspect, inspectPhone, link, message, openBrowser, PHONE, say, thread } from "./pages.js";
import { startPushService } from "./push-service.js";
import { startChat } from "./start.js";

const DELAY_SECONDS = 30;
const TEXT = "Can @bob and @dan check the **release notes**?";

/** Turns notifications on. The browser gets this subscription, instead of one from its vendor's push service. */
async function subscribe(page: Page, subscription: object): Promise<void> {
  await page.evaluate((subscription) => {
    PushManager.prototype.subscribe = async () => subscription as PushSubscription;
  }, subscription);
  await button(page, "Notifications on this device").click();
  await page.getByRole("button", { name: "Notifications on this device", pressed: true }).waitFor();
}

/** Hands a push to the page's service worker, as the browser's push service would. Returns the titles that the worker shows. */
async function deliver(page: Page, notice: object): Promise<() => Promise<string[]>> {
  const session = await page.context().newCDPSession(page);
  const registered = new Promise<string>((resolve) => {
    session.on("ServiceWorker.workerRegistrationUpdated", ({ registrations: [first] }) => first && resolve(first.registrationId));
  });
  await session.send("ServiceWorker.enable");
  const origin = new URL(page.url()).origin;
  await session.send("ServiceWorker.deliverPushMessage", { origin, registrationId: await registered, data: JSON.stringify(notice) });
  return () =>
    page.evaluate(async () => {
      const [registration] = await navigator.serviceWorker.getRegistrations();
      return (await registration!.getNotifications()).map(({ title }) => title);
    });
}

test("the absent user is notified although the owner dies during the delay, and the one who read is not", {
  timeout: 600_000,
}, async () => {
  const service = await startPushService();
  const chat = await startChat(3, { CHAT_NOTIFY_DELAY: `${DELAY_SECONDS}s` });
  onTestFinished(chat.stop);
  const room = await chat.joinChannel("launch", "ann", "bob", "dan");
  const { signIn, errors } = await openBrowser(chat.origin);
  const ann = await signIn("ann", 1, `#${room}`);
  const bob = await signIn("bob", 2, `#${room}`);
  const dan = await signIn("dan", 1, "", PHONE);
  await subscribe(bob, service.subscriptionOf("bob"));
  await subscribe(dan, service.subscriptionOf("dan"));

  // Bob reads at his desk. Dan's phone is connected, but shows only the inbox.
  await say(ann, TEXT);
  const summaryOf = async (user: string) => (await (await chat.room(user, "GET", `${room}/views/~cluster:summary`)).json()).value;
  await expect.poll(() => summaryOf("bob")).toMatchObject({ unread: 0, last: { data: { text: TEXT } } });
  const { owner } = await (await chat.room("ann", "GET", room)).json();
  const { nodes } = await (await fetch(`${chat.origin}/api/team`)).json();
  killNode(nodes[owner - 1], chat.log);
  expect(service.received).toEqual([]);

  await expect.poll(() => service.received, { timeout: (DELAY_SECONDS + 120) * 1000 }).not.toEqual([]);
  const notice = service.received[0]!;
  expect(notice).toMatchObject({
    device: "dan",
    title: "ann mentioned you in #launch",
    body: "Can @bob and @dan check the release notes?",
  });
  // The backend prints all users of a request before it pushes to any.
  await chat.backend.says(/Notifying dan/);
  expect(chat.backend.output.match(/Notifying \w+/g)).toEqual(["Notifying dan"]);
  await inspect(bob, "team-read-at-desk");

  const shownTitles = await deliver(dan, notice);
  await expect.poll(shownTitles).toEqual([notice.title]);
  await link(dan, "launch").getByTitle("Unread mentions").getByText("@1").waitFor();
  await inspectPhone(dan, "team-phone-inbox");

  // The notification's address opens the message, and reading it removes the notification.
  await dan.evaluate((url) => location.assign(url), notice.url);
  await message(dan, "release notes").and(dan.locator("[aria-current=true]")).locator("strong").waitFor();
  await expect.poll(shownTitles).toEqual([]);
  await inspectPhone(dan, "team-phone-mention");
  await act(dan, "release notes", "Reply in thread");
  await thread(dan).getByPlaceholder("Reply").fill("On it.");
  await thread(dan).getByRole("button", { name: "Send" }).tap();
  await button(ann, "1 reply 1 new").waitFor();
  await inspectPhone(dan, "team-phone-thread");

  // A tap shows a message's actions below the question and the first reply, where they neither cover it nor are cut off.
  for (const text of ["release notes", "On it."]) {
    const body = message(thread(dan), text).locator(".rk-body");
    await body.tap({ position: { x: 10, y: 10 } });
    const [box, actions] = [await body.boundingBox(), await message(thread(dan), text).getByLabel("More actions").boundingBox()];
    expect(actions!.y, text).toBeGreaterThan(box!.y + box!.height - 2);
  }

  // Back leads to the conversation, and then to the inbox, whichever conversations were open before.
  await dan.goBack();
  await button(dan, "Settings").tap();
  await inspectPhone(dan, "team-phone-settings");
  await button(dan, "Close").tap();
  await dan.goBack();
  await link(dan, "general").tap();
  await dan.getByPlaceholder("Message general").waitFor();
  await dan.goBack();
  await link(dan, "launch").waitFor();
  expect([service.received.length, errors]).toEqual([1, []]);
});
