/** Ends a user's pushes in this browser. Every client contains this file, for `wipe`. */
import { within } from "../../base/time.js";
import { readOwner, replaceOwner, shownBy } from "./owner.js";

/** Some browsers wait for their push service. If the subscription survives, the service worker ends it at the next push. */
const UNSUBSCRIBE_MS = 3_000;

/** False on a page that is not secure, and on an iPhone unless the site is on the home screen. */
export const canPush = (): boolean => "PushManager" in globalThis && "serviceWorker" in navigator;

/** Does nothing if this browser shows another user's pushes, or nobody's. */
export async function endPushesOf(user: string): Promise<void> {
  const owner = await replaceOwner(user, undefined);
  const registration = owner && (await navigator.serviceWorker.getRegistration(owner.scope));
  if (!registration) return;
  for (const notification of await shownBy(registration)) notification.close();
  // Some browsers refuse a badge to a site that is not installed.
  await Promise.allSettled([navigator.clearAppBadge?.()]);
  const subscription = await registration.pushManager.getSubscription();
  // Another tab may have taken the subscription over for the next user.
  if (await readOwner()) return;
  // The push service then tells the backend that the device is gone.
  await within(subscription?.unsubscribe().catch(console.warn), UNSUBSCRIBE_MS);
}
