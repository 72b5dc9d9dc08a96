import type { Slot } from "../platform/http.js";

/** Browsers open six HTTP/1.1 connections to a host, for all tabs together. Two must stay free for short requests. */
const SLOTS = 4;

/** Tabs share the slots as Web Locks. */
export function lockSlot(url: string, signal: AbortSignal): Slot {
  const released = new Promise((resolve) => signal.addEventListener("abort", resolve));
  let isHeld = false;
  const tryLock = (name: string): Promise<boolean> =>
    new Promise((resolve, reject) => {
      const hold = (lock: Lock | null) => {
        resolve(lock !== null);
        return lock && released;
      };
      navigator.locks.request(name, { ifAvailable: true }, hold).catch(reject);
    });
  return {
    acquire: async () => {
      try {
        for (let n = 0; n < SLOTS && !isHeld; n++) isHeld = await tryLock(`roomkeeper slot ${n} ${new URL(url).host}`);
        return isHeld;
      } catch {
        // Locks are missing on insecure pages, and refused where site data is blocked. Few tabs are visible at once.
        return globalThis.document?.visibilityState !== "hidden";
      }
    },
  };
}
