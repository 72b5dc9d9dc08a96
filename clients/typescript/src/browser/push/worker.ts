/** The service worker, which is built into `push-worker.js`. It shows each push, and opens its message on a tap. */
import { type NotificationPlace, readOwner, shownBy } from "./owner.js";

/** What `@roomkeeper/backend/push` sends. */
interface Content {
  title: string;
  body: string;
  isSilent: boolean;
  badge?: number;
  roomkeeper: NotificationPlace & { user: string; tag: string };
}

interface WorkerEvents {
  activate: object;
  push: { data: { text(): string } | null };
  notificationclick: { notification: Notification };
}

/** TypeScript's own declarations for workers conflict with those for pages. */
declare const self: {
  registration: ServiceWorkerRegistration;
  clients: {
    claim(): Promise<void>;
    matchAll(): Promise<{ url: string; focus(): Promise<unknown>; navigate(url: string): Promise<unknown> }[]>;
    openWindow(url: string): Promise<unknown>;
  };
  addEventListener<Type extends keyof WorkerEvents>(
    type: Type,
    listener: (event: WorkerEvents[Type] & { waitUntil(work: Promise<unknown>): void }) => void,
  ): void;
};

// A tap can navigate only the pages that this worker controls.
self.addEventListener("activate", (event) => event.waitUntil(self.clients.claim()));

self.addEventListener("push", (event) => {
  const content = parseContent(event.data?.text());
  if (content) event.waitUntil(show(content));
});

self.addEventListener("notificationclick", (event) => {
  const place: NotificationPlace | undefined = event.notification.data?.roomkeeper;
  if (!place) return;
  event.notification.close();
  event.waitUntil(open(place));
});

/** Any other push is for the site's own listener. */
function parseContent(text = ""): Content | undefined {
  try {
    const content = JSON.parse(text);
    return content?.roomkeeper ? content : undefined;
  } catch {
    return undefined;
  }
}

async function show({ title, body, isSilent, badge, roomkeeper }: Content): Promise<void> {
  const { registration } = self;
  const { user, tag, room, message, thread } = roomkeeper;
  const data = { roomkeeper: { room, message, thread } };
  const isOwner = async (): Promise<boolean> => (await readOwner())?.user === user;
  const findShown = async (): Promise<Notification[]> => (await shownBy(registration)).filter((shown) => shown.tag === tag);

  if (await isOwner()) {
    const earlier = await findShown();
    const silent = isSilent || earlier.some((shown) => shown.data.roomkeeper.message === message);
    // Safari does not replace notifications by their tag.
    for (const shown of earlier) shown.close();
    await registration.showNotification(title, { body, tag, silent, data });
    // The user may have signed out meanwhile.
    if (!(await isOwner())) for (const shown of await findShown()) shown.close();
    else if (badge !== undefined) await navigator.setAppBadge?.(badge);
    return;
  }

  // Browsers penalise a push that shows nothing, so a former user's push shows an empty notification for a moment.
  await registration.showNotification("", { tag: "roomkeeper", silent: true });
  for (const shown of await registration.getNotifications({ tag: "roomkeeper" })) shown.close();
  if (!(await readOwner())) await (await registration.pushManager.getSubscription())?.unsubscribe();
}

async function open({ room, thread, message }: NotificationPlace): Promise<void> {
  const owner = await readOwner();
  if (!owner) return;
  // The components read this form of the hash.
  const url = `${owner.page}#${room}?${new URLSearchParams({ ...(thread && { thread }), message })}`;
  const window = (await self.clients.matchAll()).find((client) => client.url.split("#")[0] === owner.page);
  await Promise.all(window ? [window.navigate(url), window.focus()] : [self.clients.openWindow(url)]);
}
