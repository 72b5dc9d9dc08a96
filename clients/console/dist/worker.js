// Keeps the console's files, so that the page opens when the node that it came from does not answer, or the device is offline. A
// node that answers always comes first.
const FILES = ["./", "console.js", "console.css", "icon.svg"].map((file) => new URL(file, location.href).pathname);
const open = () => caches.open("console");

self.addEventListener("install", (event) => event.waitUntil(open().then((cache) => cache.addAll(FILES))));

self.addEventListener("fetch", (event) => {
  const { origin, pathname } = new URL(event.request.url);
  if (event.request.method === "GET" && origin === location.origin && FILES.includes(pathname)) {
    event.respondWith(load(event.request, pathname));
  }
});

async function load(request, path) {
  const cache = await open();
  try {
    const answer = await fetch(request);
    if (answer.ok) {
      await cache.put(path, answer.clone());
    }
    // A load balancer answers 502 to 504 when no node does.
    return (answer.status >= 500 && (await cache.match(path))) || answer;
  } catch (error) {
    const kept = await cache.match(path);
    if (kept) {
      return kept;
    }
    throw error;
  }
}
