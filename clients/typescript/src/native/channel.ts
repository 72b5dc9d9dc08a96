/** A `BroadcastChannel` within one app, so that clients of one profile work together as tabs do. Fast Refresh leaves the former one open. */
import type { Channel } from "../platform/sharing.js";

/** The open channels, and their names. */
const names = new Map<Channel, string>();

export function openChannel(name: string): Channel {
  const channel: Channel = {
    onmessage: null,
    postMessage: (data) => {
      for (const [other, otherName] of names) {
        if (other === channel || otherName !== name) continue;
        const event = { data: structuredClone(data) };
        queueMicrotask(() => names.has(other) && other.onmessage?.(event));
      }
    },
    close: () => void names.delete(channel),
  };
  names.set(channel, name);
  return channel;
}
