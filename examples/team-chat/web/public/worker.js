/** The service worker. It keeps the page's own files, so that the chat starts offline. The build writes both imported scripts. */
importScripts("/push-worker.js", "/build.js");

const CACHE = `team-chat ${self.BUILD.version}`;
/** These change without changing their names, so the network comes first. */
const CHANGING = ["/", "/api/team"];
const NETWORK_MS = 3000;

self.addEventListener("install", (event) => {
  self.skipWaiting();
  event.waitUntil(caches.open(CACHE).then((cache) => cache.addAll([...CHANGING, ...self.BUILD.files])));
});

self.addEventListener("activate", (event) => event.waitUntil(deleteFormerCaches()));

self.addEventListener("fetch", (event) => {
  const { origin, pathname } = new URL(event.request.url);
  if (origin !== location.origin || event.request.method !== "GET") return;
  if (CHANGING.includes(pathname)) event.respondWith(fromNetworkFirst(event.request, pathname));
  else if (self.BUILD.files.includes(pathname)) event.respondWith(fromCacheFirst(event.request));
});

async function deleteFormerCaches() {
  for (const name of await caches.keys()) if (name.startsWith("team-chat ") && name !== CACHE) await caches.delete(name);
}

async function fromCacheFirst(request) {
  return (await caches.match(request, { cacheName: CACHE })) ?? fetch(request);
}

async function fromNetworkFirst(request, path) {
  const cache = await caches.open(CACHE);
  const response = await fetch(request.url, { signal: AbortSignal.timeout(NETWORK_MS) }).catch(() => undefined);
  if (!response?.ok) return (await cache.match(path)) ?? response ?? fetch(request);
  // The stored page must stay the one that names the stored files.
  if (path !== "/") await cache.put(path, response.clone());
  return response;
}
