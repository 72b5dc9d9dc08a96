/** Subscribes this browser to the user's notifications. */
import type { Place } from "@roomkeeper/ui";

import { api, goTo, me } from "./session.ts";

/** Each scope has a separate subscription, so the demo's users can share a browser. */
const SCOPE = `/push/${me}/`;

/** False on a page that is not secure, and in Safari on an iPhone unless the page is on the home screen. */
export const canPush = "serviceWorker" in navigator && "PushManager" in window;

const findWorker = async () => (canPush ? navigator.serviceWorker.getRegistration(SCOPE) : undefined);
const findSubscription = async () => (await findWorker())?.pushManager.getSubscription();

export const isPushOn = async (): Promise<boolean> => Boolean(await findSubscription());

async function startWorker(): Promise<ServiceWorkerRegistration> {
  const registration = await navigator.serviceWorker.register("/worker.js", { scope: SCOPE });
  while (!registration.active) {
    const worker = registration.installing ?? registration.waiting;
    if (!worker) throw new Error("The service worker did not start.");
    await new Promise((resolve) => worker.addEventListener("statechange", resolve, { once: true }));
  }
  return registration;
}

async function subscribe(): Promise<void> {
  const key = await api<string>("GET", "push");
  const applicationServerKey = Uint8Array.from(atob(key.replaceAll("-", "+").replaceAll("_", "/")), (byte) => byte.charCodeAt(0));
  const { pushManager } = await startWorker();
  // A subscription is tied to the backend's key, which the demo replaces at each start.
  const former = await pushManager.getSubscription();
  if (former && String(new Uint8Array(former.options.applicationServerKey!)) !== String(applicationServerKey)) await former.unsubscribe();
  await api("POST", "push", await pushManager.subscribe({ userVisibleOnly: true, applicationServerKey }));
}

/** Browsers ask for the permission only after a click. */
export async function turnPushOn(): Promise<void> {
  if ((await Notification.requestPermission()) !== "granted") throw new Error("Allow notifications for this site in your browser.");
  await subscribe();
}

/** The backend learns of it from the push service. */
export async function turnPushOff(): Promise<void> {
  for (const shown of await listNotifications()) shown.close();
  await (await findSubscription())?.unsubscribe();
}

/** Renews the subscription after a page load, and follows clicks on notifications. */
export async function resumePush(): Promise<void> {
  if (!canPush) return;
  navigator.serviceWorker.onmessage = ({ data }) => goTo(data);
  if (await isPushOn()) await subscribe();
}

export interface ShownNotification extends Place {
  room: string;
  close: () => void;
}

/** This device's notifications, each with the place of its message. */
export async function listNotifications(): Promise<ShownNotification[]> {
  const shown = (await (await findWorker())?.getNotifications()) ?? [];
  return shown.map((one) => {
    const [room = "", query] = new URL(one.data, location.href).hash.slice(1).split("?");
    return { ...Object.fromEntries(new URLSearchParams(query)), room, close: () => one.close() };
  });
}
