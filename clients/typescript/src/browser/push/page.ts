/** Subscribes this browser to Web Push, for one user at a time. */
import { deleteOwner, type NotificationPlace, readOwner, shownBy, writeOwner } from "./owner.js";

/** Keeps two tabs from subscribing different users at once. */
const LOCK = "roomkeeper-push";

export interface PushOptions {
  /** The signed-in user. */
  user: string;
  /** From the backend's `push.publicKey()`. */
  publicKey: string | (() => Promise<string>);
  /** Sends the device to the backend's `push.register`. It fails by throwing, or by returning a `Response` with an error. */
  register(device: object): Promise<unknown>;
  /** The address of `push-worker.js`, or of your own service worker that imports it. */
  worker: string;
  /** The page with the chat, which a tap opens. The default is this page. */
  page?: string;
}

export interface ShownNotification extends NotificationPlace {
  close(): void;
}

/** False on a page that is not secure, and on an iPhone unless the site is on the home screen. */
export const canPush = (): boolean => "PushManager" in globalThis && "serviceWorker" in navigator;

/** Asks for permission and registers this device. Call it on a click. Returns false if the user refuses, or the browser cannot. */
export async function enablePush(options: PushOptions): Promise<boolean> {
  if (!canPush() || (await Notification.requestPermission()) !== "granted") return false;
  await navigator.locks.request(LOCK, async () => {
    // The key comes first: the backend may refuse a page whose user has been replaced, and the new user's pushes must then stay on.
    const publicKey = await fetchKey(options);
    if ((await readOwner())?.user !== options.user) await disablePush();
    await subscribe({ ...options, publicKey });
  });
  return true;
}

/** Call it whenever a signed-in user opens the page. It renews their registration, or ends another user's. Returns whether pushes are on. */
export async function resumePush(options: PushOptions): Promise<boolean> {
  if (!canPush()) return false;
  const isOn = async (): Promise<boolean> => (await readOwner())?.user === options.user && Notification.permission === "granted";
  // This must not wait for the lock, whose holder may be waiting for the network.
  if (!(await isOn())) {
    await disablePush();
    return false;
  }
  return navigator.locks.request(LOCK, async () => {
    // Offline, the former registration still holds.
    if (await isOn()) await subscribe(options).catch((error) => console.warn("This device could not register again:", error));
    return isOn();
  });
}

/** Call it when the user signs out. It works offline, and also hides the pushes that are on their way. */
export async function disablePush(): Promise<void> {
  const owner = canPush() && (await readOwner());
  if (!owner) return;
  await deleteOwner();
  const registration = await navigator.serviceWorker.getRegistration(owner.scope);
  if (!registration) return;
  for (const notification of await shownBy(registration)) notification.close();
  // Some browsers refuse a badge to a site that is not installed.
  await Promise.allSettled([navigator.clearAppBadge?.()]);
  // The push service then tells the backend that the device is gone.
  await (await registration.pushManager.getSubscription())?.unsubscribe();
}

/** The notifications that this device shows. Browsers allow no push that only removes one, so the page closes those that are read. */
export async function listNotifications(): Promise<ShownNotification[]> {
  const owner = canPush() && (await readOwner());
  const registration = owner && (await navigator.serviceWorker.getRegistration(owner.scope));
  const shown = registration ? await shownBy(registration) : [];
  return shown.map((notification) => ({ ...notification.data.roomkeeper, close: () => notification.close() }));
}

async function fetchKey({ publicKey }: PushOptions): Promise<string> {
  return typeof publicKey === "string" ? publicKey : publicKey();
}

async function subscribe(options: PushOptions): Promise<void> {
  const { user, register, worker, page = location.href } = options;
  const registration = await navigator.serviceWorker.register(worker);
  const { origin, pathname, search } = new URL(page, location.href);
  await writeOwner({ user, page: origin + pathname + search, scope: registration.scope });
  await waitUntilActive(registration);

  const key = await fetchKey(options);
  const applicationServerKey = Uint8Array.from(atob(key.replaceAll("-", "+").replaceAll("_", "/")), (byte) => byte.charCodeAt(0));
  const { pushManager } = registration;
  const former = await pushManager.getSubscription();
  const formerKey = new Uint8Array(former?.options.applicationServerKey ?? []);
  if (formerKey.join() !== applicationServerKey.join()) await former?.unsubscribe();
  const { endpoint, keys } = (await pushManager.subscribe({ userVisibleOnly: true, applicationServerKey })).toJSON();
  const reply = await register({ provider: "webPush", address: endpoint, keys });
  if (reply instanceof Response && !reply.ok) throw new Error(`the backend refused this device with the status ${reply.status}`);
}

async function waitUntilActive(registration: ServiceWorkerRegistration): Promise<void> {
  while (!registration.active) {
    const worker = registration.installing ?? registration.waiting;
    if (!worker) throw new Error("the service worker did not start");
    await new Promise((resolve) => worker.addEventListener("statechange", resolve, { once: true }));
  }
}
