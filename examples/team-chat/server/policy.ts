/** The page's content security policy. Scripts come only from the backend, and files only from the nodes or this device. */

/** A policy cannot name an IPv6 address, so such a node is allowed by its scheme. */
function sourceOf(node: string): string {
  const { hostname, protocol, origin } = new URL(node);
  return hostname.startsWith("[") ? protocol : origin;
}

export function policyFor(nodes: string[]): string {
  const http = nodes.map(sourceOf);
  const sockets = http.map((source) => source.replace("http", "ws"));
  // 'self' covers a proxy that serves both the page and the nodes. Unsent files have `blob:` URLs.
  const files = `'self' blob: ${http.join(" ")}`;
  return [
    "default-src 'none'",
    // This also allows the service worker.
    "script-src 'self'",
    "style-src 'self'",
    `connect-src 'self' ${[...http, ...sockets].join(" ")}`,
    "manifest-src 'self'",
    `img-src ${files} data:`,
    `media-src ${files}`,
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
  ].join("; ");
}
