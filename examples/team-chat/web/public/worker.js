/** The service worker. It shows each push as a notification, and opens that message on a click. */
self.addEventListener("install", () => self.skipWaiting());

self.addEventListener("push", (event) => {
  const { title, body, tag, url, isSilent } = event.data.json();
  // A room's notification replaces its earlier one.
  event.waitUntil(self.registration.showNotification(title, { body, tag, renotify: !isSilent, silent: isSilent, data: url }));
});

self.addEventListener("notificationclick", (event) => {
  event.notification.close();
  event.waitUntil(openMessage(new URL(event.notification.data, self.location.origin)));
});

async function openMessage(url) {
  const windows = await self.clients.matchAll({ type: "window", includeUncontrolled: true });
  const own = windows.find((client) => new URL(client.url).search === url.search);
  if (!own) return self.clients.openWindow(url);
  own.postMessage(url.hash);
  return own.focus();
}
