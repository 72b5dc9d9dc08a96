import type { Transport } from "../../types/connection.js";
import { HttpSocket } from "./http.js";
import { type Endpoint, type Listener, openWebSocket, type Socket } from "./socket.js";

/** The next transport starts after this much silence. */
export const HEAD_START_MS = 3_000;

/**
 * Tries transports to one address, and becomes the first on which the node answers, even with a refusal. They overlap, so a silent
 * node costs one timeout, and a slow node's WebSocket still wins.
 */
export class FallbackSocket implements Socket {
  /** Known when the node has answered. */
  transport: Transport | undefined;
  readonly #untried: Transport[];
  readonly #endpoint: Endpoint;
  readonly #listener: Listener;
  readonly #sockets = new Map<Transport, Socket>();
  #hasOpened = false;
  #firstReason = "";
  #timer: ReturnType<typeof setTimeout> | undefined;

  /** Throws what the constructor of the WebSocket throws. `transports` has the best first. */
  constructor(transports: readonly Transport[], endpoint: Endpoint, listener: Listener) {
    this.#untried = [...transports];
    this.#endpoint = endpoint;
    this.#listener = listener;
    this.#tryNext();
  }

  get bufferedAmount(): number {
    return this.#sockets.get(this.transport!)?.bufferedAmount ?? 0;
  }

  send(frame: string): void {
    this.#sockets.get(this.transport!)!.send(frame);
  }

  close(): void {
    this.#keepOnly(undefined);
  }

  abort(): void {
    clearTimeout(this.#timer);
    const sockets = [...this.#sockets.values()];
    this.#sockets.clear();
    for (const socket of sockets) socket.abort();
  }

  #tryNext(): void {
    clearTimeout(this.#timer);
    const transport = this.#untried.shift();
    if (!transport) return;
    // A stream that a proxy buffers counts against the browser's connections and the user's.
    this.#discard("sse");
    const listener: Listener = {
      opened: () => this.#opened(),
      frame: (data) => this.#sockets.has(transport) && this.#received(transport, data),
      closed: (code, reason) => this.#sockets.has(transport) && this.#closed(transport, code, reason),
    };
    const endpoint = this.#endpoint;
    this.#sockets.set(
      transport,
      transport === "websocket" ? openWebSocket(endpoint, listener) : new HttpSocket(transport, endpoint, listener),
    );
    if (this.#untried.length > 0) this.#timer = setTimeout(() => this.#tryNext(), HEAD_START_MS);
  }

  #opened(): void {
    if (!this.#hasOpened) this.#listener.opened();
    this.#hasOpened = true;
  }

  #received(transport: Transport, data: unknown): void {
    if (!this.transport) this.#keepOnly(transport);
    this.transport = transport;
    this.#listener.frame(data);
  }

  #closed(transport: Transport, code: number, reason: string): void {
    const hasAnswered = this.transport !== undefined || code >= 4000;
    const isNewest = [...this.#sockets.keys()].at(-1) === transport;
    this.#firstReason ||= reason;
    this.#discard(transport);
    if (hasAnswered) this.close();
    else if (isNewest) this.#tryNext();
    if (this.#sockets.size === 0) this.#listener.closed(code, hasAnswered ? reason : this.#firstReason);
  }

  #keepOnly(kept: Transport | undefined): void {
    clearTimeout(this.#timer);
    for (const transport of this.#sockets.keys()) if (transport !== kept) this.#discard(transport);
  }

  #discard(transport: Transport): void {
    const socket = this.#sockets.get(transport);
    this.#sockets.delete(transport);
    socket?.close();
  }
}
