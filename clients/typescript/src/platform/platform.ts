/** What the client needs from its surroundings. Only the files that implement this name a global of browsers, Node.js or React Native. */
import type { WebSocketConstructor } from "../types/connection.js";
import type { Storage } from "../types/storage.js";
import type { Unsubscribe } from "../types/values.js";
import type { Files } from "./files.js";
import type { Fetch, Slot } from "./http.js";
import type { Sharing } from "./sharing.js";

export interface Platform extends Sharing {
  /** The default of the option `url`. */
  readonly origin?: string | undefined;
  /** Returns the default of the option `WebSocket`. */
  readonly webSocket: () => WebSocketConstructor | undefined;
  readonly fetch: Fetch;
  /** Set if the connections to a host are limited. `signal` releases the slot. */
  readonly slot?: ((url: string, signal: AbortSignal) => Slot) | undefined;
  /** Whether the device is known to have no network. */
  readonly isOffline: () => boolean;
  /** Returns cryptographically strong random bytes. */
  readonly random: (length: number) => Uint8Array;
  /** Opens the default of the option `storage`. */
  readonly storage: (name: string) => Storage;
  readonly files: Files;
  /** Missing in programs without a screen. */
  readonly lifecycle?: Lifecycle | undefined;
  /** Turns this device's pushes off if they are this user's. It works offline. */
  readonly endPushesOf?: (user: string) => Promise<void>;
}

export interface Lifecycle {
  /** Whether the application is in the background. */
  readonly isHidden: () => boolean;
  readonly listen: (listener: (event: LifecycleEvent) => void) => Unsubscribe;
}

/**
 * - `visibilitychange`: `isHidden` has changed. A hidden client saves and flushes; a visible one checks its connection, or reconnects.
 * - `online`, `offline`: the device has a new network, or has lost it. The client reacts in the same way.
 * - `pagehide`: the code may stop before the storage answers again. `pageshow`: it has not stopped after all.
 * - `storage`: another tab has written to `localStorage`.
 */
export type LifecycleEvent =
  | { readonly type: "visibilitychange" | "online" | "offline" | "pagehide" | "pageshow" }
  | { readonly type: "storage"; readonly key: string | null; readonly newValue: string | null };
