// Keeps the time clock on the device, so that it opens without a connection.
const FILES = ["clock.html", "style.css", "../sdk/v1/client.js"];

addEventListener("install", (event) => event.waitUntil(caches.open("apps").then((cache) => cache.addAll(FILES))));
addEventListener("fetch", (event) => {
  // Pages, styles and scripts; not what scripts ask for.
  if (event.request.destination) event.respondWith(newest(event.request));
});

/** The file as it is now; without a connection, as it was last. */
async function newest(request) {
  const file = request.url.split("?")[0]; // the same page for every user
  const cache = await caches.open("apps");
  try {
    const answer = await fetch(request);
    if (answer.ok) await cache.put(file, answer.clone());
    return answer;
  } catch {
    return (await cache.match(file)) ?? Response.error();
  }
}
