/** Pages and workers. */
import { nodePlatform } from "../node/platform.js";
import type { Files } from "../platform/files.js";
import type { Lifecycle, LifecycleEvent, Platform } from "../platform/platform.js";
import { memoryStorage } from "../storage/memory.js";
import type { Storage } from "../types/storage.js";
import { indexedDbStorage } from "./indexeddb.js";
import { canPush, endPushesOf } from "./push/end.js";
import { lockSlot } from "./slot.js";

const EVENTS: readonly LifecycleEvent["type"][] = ["visibilitychange", "online", "offline", "pagehide", "pageshow", "storage"];

const PAGE: Lifecycle = {
  isHidden: () => document.visibilityState === "hidden",
  listen: (listener) => {
    const handle = (event: unknown) => listener(event as LifecycleEvent);
    for (const type of EVENTS) addEventListener(type, handle, true);
    return () => {
      // An application's test may remove its imitation of the DOM before it closes the client.
      for (const type of EVENTS) globalThis.removeEventListener?.(type, handle, true);
    };
  },
};

/** Adds to Node.js's platform whatever this program has of a browser. A worker has no page, and a test may imitate only a part. */
export function browserPlatform(files: Files): Platform {
  return {
    ...nodePlatform(files),
    origin: globalThis.location?.origin,
    slot: globalThis.location && lockSlot,
    storage: defaultStorage,
    lifecycle: globalThis.document && PAGE,
    // Without the permission there are no pushes, and the browser may refuse to open their record.
    endPushesOf: async (user) => (canPush() && Notification.permission === "granted" ? endPushesOf(user) : undefined),
  };
}

function defaultStorage(name: string): Storage {
  try {
    if (globalThis.indexedDB === undefined) return memoryStorage();
  } catch {
    // Where site data is blocked, some browsers throw here. The storage throws the same error, which the outbox reports.
  }
  return indexedDbStorage(name);
}
