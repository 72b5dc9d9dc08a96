/** Counts what one device sends and receives, below the SDK. */
import { connect, type Socket } from "node:net";
import { connect as connectTls, createSecureContext } from "node:tls";
import type { WebSocketConstructor } from "@roomkeeper/client";
import { WebSocket } from "ws";
import { sum } from "./util.js";

/** What a user sends whether or not anything fails. Every other command opens or restores the app's state. */
const ROUTINE = new Set(["heartbeat", "commit", "publish", "signal"]);
/** The start of a reply or a push. Parsing each frame twice would halve the users that this process can run. */
const HEAD = /^\{"(?:id":(\d+),"(ok|error)|(\w+))"/;
const HEAD_BYTES = 40;
const secureContext = createSecureContext();

export class Wire {
  /** Frames in both directions, by command, by kind of push, and `error` for refusals. */
  readonly frames = new Map<string, number>();
  /** Commands other than the routine ones. */
  requests = 0;
  /** When the last frame passed that did not belong to a heartbeat. */
  activeAt = 0;
  readonly #sockets: Socket[] = [];
  /** The commands without a reply on the newest connection, by id. */
  #pending = new Map<number, string>();

  get connections(): number {
    return this.#sockets.length;
  }

  /** The payload of TCP in both directions, so with TLS and its handshakes. */
  get bytes(): number {
    return sum(this.#sockets.map((socket) => socket.bytesRead + socket.bytesWritten));
  }

  get isWaiting(): boolean {
    return [...this.#pending.values()].some((command) => command !== "heartbeat");
  }

  /** The class to give to the SDK. */
  socketClass(): WebSocketConstructor {
    const wire = this;
    return class extends WebSocket {
      readonly #own = new Map<number, string>();

      constructor(url: string, protocols: string[]) {
        super(url, protocols, { createConnection: () => wire.#dial(new URL(url)) });
        wire.#pending = this.#own;
        this.on("message", (data: Buffer) => wire.#receive(data, this.#own));
      }

      override send(frame: string): void {
        wire.#send(frame, this.#own);
        super.send(frame);
      }
    };
  }

  #dial({ hostname: host, port }: URL): Socket {
    const socket = connect({ host, port: Number(port), noDelay: true });
    this.#sockets.push(socket);
    return connectTls({ socket, host, secureContext });
  }

  #send(frame: string, pending: Map<number, string>): void {
    const { id, ...fields }: { id: number } = JSON.parse(frame);
    const command = Object.keys(fields)[0]!;
    pending.set(id, command);
    if (!ROUTINE.has(command)) this.requests++;
    this.#count(command);
  }

  #receive(frame: Buffer, pending: Map<number, string>): void {
    const head = frame.toString("latin1", 0, HEAD_BYTES);
    const [, id, result, push] = HEAD.exec(head) ?? [];
    const command = pending.get(Number(id));
    pending.delete(Number(id));
    const kind = result === "error" ? "error" : (command ?? push);
    if (kind === undefined) throw new Error(`a frame is neither a push nor the reply to a command: ${head}`);
    this.#count(kind);
  }

  #count(kind: string): void {
    this.frames.set(kind, (this.frames.get(kind) ?? 0) + 1);
    if (kind !== "heartbeat") this.activeAt = performance.now();
  }
}
