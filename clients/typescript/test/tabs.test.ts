import { afterEach, expect, it, vi } from "vitest";
import { Tabs } from "../src/tabs.js";

afterEach(() => {
  vi.unstubAllGlobals();
  vi.useRealTimers();
});

it.each([
  ["knows of no unsent message", false],
  ["has unsent messages too", true],
])("a waiting tab takes over only if it must: the sending tab %s", (_, isSenderWaiting) => {
  vi.useFakeTimers();
  const channels: Channel[] = [];
  class Channel {
    onmessage?: (event: { data: unknown }) => void;
    constructor() {
      channels.push(this);
    }
    postMessage(data: unknown) {
      for (const other of channels) if (other !== this) other.onmessage?.({ data });
    }
  }
  vi.stubGlobal("BroadcastChannel", Channel);
  vi.stubGlobal("navigator", { locks: { request: () => new Promise(() => {}) } });
  const open = (isWaiting: boolean) => {
    const tabs = new Tabs("storage", { hear: () => {}, lead: () => {}, isWaiting: () => isWaiting, hasFiles: () => false });
    tabs.open("ann");
    return tabs;
  };
  open(isSenderWaiting).compete(true);
  const waiting = open(true);
  waiting.nudge();
  vi.advanceTimersByTime(60_000);
  expect(waiting.isLeading).toBe(!isSenderWaiting);
});
