/** Makes the pages of `fake-device.ts` tabs of one browser. */
import { afterEach, vi } from "vitest";
import type { Storage } from "../../src/index.js";
import { storage } from "./fake-device.js";

afterEach(() => vi.unstubAllGlobals());

/** Gives the test a BroadcastChannel and Web Locks, and returns a storage for its tabs. */
export function shared({ hasLocks = true, channelMs = 0 } = {}): Storage {
  const channels = new Set<Channel>();
  class Channel {
    onmessage?: (event: { data: unknown }) => void;
    constructor(readonly name: string) {
      channels.add(this);
    }
    postMessage(data: unknown): void {
      for (const other of channels)
        if (other !== this && other.name === this.name) setTimeout(() => other.onmessage?.({ data }), channelMs);
    }
    close(): void {
      channels.delete(this);
    }
  }
  const holders = new Map<string, { readonly done: Promise<unknown>; readonly steal: () => void }>();
  const request = async (name: string, options: LockOptions, task: (lock: object | null) => unknown) => {
    if (options.ifAvailable && holders.has(name)) return task(null);
    if (options.steal) holders.get(name)?.steal();
    else while (holders.has(name)) await holders.get(name)!.done;
    options.signal?.throwIfAborted();
    let steal = () => {};
    const held = new Promise((resolve, reject) => {
      steal = () => reject(new DOMException("stolen", "AbortError"));
      Promise.resolve({}).then(task).then(resolve, reject);
    });
    const release = () => holders.get(name)?.steal === steal && holders.delete(name);
    holders.set(name, { done: held.then(release, release), steal });
    return held;
  };
  vi.stubGlobal("BroadcastChannel", Channel);
  vi.stubGlobal("navigator", hasLocks ? { locks: { request } } : {});
  return { ...storage, sharedAs: "tabs" };
}
