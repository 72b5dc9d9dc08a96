/** Pushes in Chromium, which can subscribe only at Google. These stand in for the subscription, the delivery and the user's finger. */
import type { Page } from "playwright-core";

import type { Device } from "../../../clients/backend/src/push/index.js";

export function replaceSubscription(page: Page, { address, keys }: Device): Promise<void> {
  return page.evaluate(
    (subscription) => {
      PushManager.prototype.subscribe = async () => ({ toJSON: () => subscription }) as unknown as PushSubscription;
    },
    { endpoint: address, keys },
  );
}

/** Hands a push to the page's service worker. */
export async function deliver(page: Page, content: object): Promise<void> {
  const session = await page.context().newCDPSession(page);
  const registered = new Promise<string>((resolve) => {
    session.on("ServiceWorker.workerRegistrationUpdated", ({ registrations: [first] }) => first && resolve(first.registrationId));
  });
  await session.send("ServiceWorker.enable");
  const origin = new URL(page.url()).origin;
  await session.send("ServiceWorker.deliverPushMessage", { origin, registrationId: await registered, data: JSON.stringify(content) });
}

/** Gives the service worker a click on its first notification. */
export async function tap(page: Page): Promise<void> {
  const [worker] = page.context().serviceWorkers();
  // Only a real click may extend the event, and focus a window.
  await worker!.evaluate(`registration.getNotifications().then(([notification]) => new Promise((waitUntil) => {
    WindowClient.prototype.focus = async () => {};
    dispatchEvent(Object.assign(new NotificationEvent("notificationclick", { notification }), { waitUntil }));
  })).then(() => {})`);
}

export function shownTitles(page: Page): Promise<string[]> {
  return page.evaluate(async () => (await (await navigator.serviceWorker.ready).getNotifications()).map(({ title }) => title));
}
