/** Node.js, Deno and Bun. It uses only web standards, so browsers build on it. */
import type { Files } from "../platform/files.js";
import type { Platform } from "../platform/platform.js";
import type { Channel } from "../platform/sharing.js";
import { memoryStorage } from "../storage/memory.js";

export function nodePlatform(files: Files): Platform {
  return {
    webSocket: () => globalThis.WebSocket,
    fetch: (url, { timeoutMs, signal = timeoutMs ? AbortSignal.timeout?.(timeoutMs) : null, ...request }) =>
      fetch(url, { ...request, signal }),
    isOffline: () => globalThis.navigator?.onLine === false,
    random: (length) => crypto.getRandomValues(new Uint8Array(length)),
    storage: memoryStorage,
    files,
    locks: globalThis.navigator?.locks,
    channel: (name) => new BroadcastChannel(name) as Channel,
    localStorage: () => globalThis.localStorage,
  };
}
