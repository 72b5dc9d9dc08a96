/** The built SDK: that of this repository, or the one in the folder MODEL_SDK. */
import { join, resolve } from "node:path";
import type { WebSocketConstructor } from "@roomkeeper/client";
import { WebSocket } from "ws";

const SDK = resolve(process.env["MODEL_SDK"] ?? join(import.meta.dirname, "../../clients/typescript/dist"));
export const { createClient }: typeof import("@roomkeeper/client") = await import(join(SDK, "index.js"));
export const { fileStorage }: typeof import("@roomkeeper/client/node") = await import(join(SDK, "node.js"));

/** A socket that shows each incoming frame to `filter`, and delivers it if that returns true. */
export function filteredSocket(filter: (frame: string) => boolean): WebSocketConstructor {
  return class extends WebSocket {
    override emit(event: string | symbol, ...args: unknown[]): boolean {
      const isDropped = event === "message" && !(this.readyState === WebSocket.OPEN && filter(String(args[0])));
      return !isDropped && super.emit(event, ...args);
    }
  };
}
