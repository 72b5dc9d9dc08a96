/** The built SDK: that of this repository, or the one in the folder MODEL_SDK. Beside it, the previous release's bundle. */
import assert from "node:assert/strict";
import { join, resolve } from "node:path";
import type { WebSocketConstructor } from "@roomkeeper/client";
import { vi } from "vitest";
import { WebSocket } from "ws";

const SDK = resolve(process.env["MODEL_SDK"] ?? join(import.meta.dirname, "../../../clients/typescript/dist"));
const RELEASED = join(import.meta.dirname, "../../tests/releases/d685c47/npm/client.js");

async function load(): Promise<typeof import("@roomkeeper/client") & typeof import("@roomkeeper/client/node")> {
  return { ...(await import(join(SDK, "index.js"))), ...(await import(join(SDK, "node.js"))) };
}

export let sdk = await load();
export let releasedSdk: typeof import("@roomkeeper/client") = await import(RELEASED);

/** The times in the SDK's ids never go back, so a jump of the clock would reach into later sequences. */
export async function reloadSdk(): Promise<void> {
  const former = sdk;
  vi.resetModules();
  sdk = await load();
  releasedSdk = await import(RELEASED);
  assert(sdk.createClient !== former.createClient, "the SDK is not loaded anew");
}

/** A socket that shows each incoming frame to `filter`, and delivers it if that returns true. */
export function filteredSocket(filter: (frame: string) => boolean): WebSocketConstructor {
  return class extends WebSocket {
    override emit(event: string | symbol, ...args: unknown[]): boolean {
      const isDropped = event === "message" && !(this.readyState === WebSocket.OPEN && filter(String(args[0])));
      return !isDropped && super.emit(event, ...args);
    }
  };
}
