/** The interface that all transports share, and its implementation with a WebSocket. */

import type { Platform } from "../../platform/platform.js";
import type { WebSocketConstructor } from "../../types/connection.js";
import type { PollLimit } from "./poll-limit.js";

const SUBPROTOCOL = "roomkeeper.v1.json";
const UNREF = Symbol.for("nodejs.unref");
/** The close code of a connection that ended without one. */
export const BROKEN = 1006;

export interface Endpoint {
  readonly url: string;
  /** The first frame, which a socket sends by itself. */
  readonly hello: string;
  readonly platform: Platform;
  readonly WebSocket: WebSocketConstructor | undefined;
  /** The node's `max_frame`, which the reply to `hello` announces. */
  readonly maxFrame: () => number;
  readonly pollLimit: PollLimit;
}

export interface Socket {
  /** Bytes that wait to be sent. */
  readonly bufferedAmount: number;
  /** Only after the first frame has arrived. A `RoomkeeperError` refuses this frame; any other error ends the socket. */
  send(frame: string): void;
  /** Sends what is queued, then closes. */
  close(): void;
  /** Closes without waiting for the node. */
  abort(): void;
}

export interface Listener {
  /** The handshake succeeded. */
  opened(): void;
  frame(data: unknown): void;
  /** With {@link BROKEN}, `reason` is a local error's message. It may be empty. */
  closed(code: number, reason: string): void;
}

/** The part of the standard `WebSocket` that the client uses, `terminate` of the package `ws`, and `unref` of Node.js. */
interface StandardSocket extends Omit<Socket, "close" | "abort"> {
  onopen: () => void;
  onmessage: (event: { data: unknown }) => void;
  onerror: (event?: { message?: string }) => void;
  onclose: (event: { code: number; reason: string }) => void;
  close(code?: number): void;
  terminate?: () => void;
  [UNREF]?: () => void;
}

/** Throws what the class's constructor throws. */
export function openWebSocket({ url, hello, WebSocket }: Endpoint, listener: Listener): Socket {
  const socket = new WebSocket!(`${url.replace(/^http/, "ws")}/v1/ws`, [SUBPROTOCOL]) as StandardSocket;
  let isClosed = false;
  socket.onopen = () => {
    if (isClosed) return;
    listener.opened();
    try {
      socket.send(hello);
    } catch (error) {
      listener.closed(BROKEN, String(error));
    }
  };
  socket.onmessage = ({ data }) => listener.frame(data);
  // Only Node.js tells the cause, and some of its versions send no `close` after it.
  socket.onerror = (event) => listener.closed(BROKEN, event?.message ?? "");
  socket.onclose = ({ code, reason }) => listener.closed(code, reason);
  const end = (close: () => void) => {
    isClosed = true;
    try {
      close();
    } catch {
      // `ws` throws if the socket is not open yet, but still closes it.
    }
    // The WebSocket of Node.js waits without a limit for the closing handshake, so a frozen node would keep the process running.
    socket[UNREF]?.();
  };
  return {
    get bufferedAmount() {
      return socket.bufferedAmount;
    },
    send: (frame) => socket.send(frame),
    close: () => end(() => socket.close(1000)),
    // Only `ws` can skip the closing handshake, which would keep the process running for 30 s.
    abort: () => end(() => (socket.terminate ? socket.terminate() : socket.close(1000))),
  };
}
