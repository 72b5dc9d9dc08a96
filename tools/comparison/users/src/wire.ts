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
/** No command of the SDK gets such an id. */
const REPEAT_ID = 999_999;
const secureContext = createSecureContext();

interface Heartbeats {
  /** The last one, with the id for repeating it. */
  frame: string;
  sentAt: number;
  /** Between the last two. */
  gapMs: number;
  /** How many have followed the last other command. */
  sinceCommand: number;
  isRepeating: boolean;
}

export class Wire {
  /** Frames in both directions, by command, by kind of push, and `error` for refusals. */
  readonly frames = new Map<string, number>();
  /** Commands other than the routine ones. */
  requests = 0;
  /** When the last frame passed that did not belong to a heartbeat. */
  activeAt = 0;
  readonly heartbeats: Heartbeats = { frame: "", sentAt: 0, gapMs: 0, sinceCommand: 0, isRepeating: false };
  readonly #sockets: Socket[] = [];
  /** The commands without a reply on the newest connection, by id. */
  #pending = new Map<number, string>();
  #newest: WebSocket | undefined;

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
        wire.#newest = this;
      }

      override emit(event: string | symbol, ...args: unknown[]): boolean {
        if (event === "message" && !wire.#receive(args[0] as Buffer, this.#own)) return true;
        return super.emit(event, ...args);
      }

      override send(frame: string): void {
        wire.#send(frame, this.#own);
        super.send(frame);
      }
    };
  }

  /** Sends the SDK's last heartbeat again without its knowledge, unless the last repetition is unanswered. Returns whether it did. */
  repeatHeartbeat(): boolean {
    if (this.heartbeats.isRepeating) return false;
    this.heartbeats.isRepeating = true;
    WebSocket.prototype.send.call(this.#newest, this.heartbeats.frame, {});
    return true;
  }

  #dial({ hostname: host, port }: URL): Socket {
    const socket = connect({ host, port: Number(port), noDelay: true });
    this.#sockets.push(socket);
    return connectTls({ socket, host, secureContext });
  }

  #send(frame: string, pending: Map<number, string>): void {
    const { id, ...fields }: { id?: number } = JSON.parse(frame);
    const command = Object.keys(fields)[0]!;
    // A command without an id gets no reply.
    if (id !== undefined) pending.set(id, command);
    if (!ROUTINE.has(command)) this.requests++;
    this.#count(command);
    if (command === "heartbeat") this.#noteHeartbeat(fields);
    else this.heartbeats.sinceCommand = 0;
  }

  #noteHeartbeat(fields: object): void {
    const { heartbeats } = this;
    heartbeats.frame = JSON.stringify({ id: REPEAT_ID, ...fields });
    heartbeats.gapMs = performance.now() - heartbeats.sentAt;
    heartbeats.sentAt = performance.now();
    heartbeats.sinceCommand++;
  }

  /** Returns whether the frame is for the SDK. */
  #receive(frame: Buffer, pending: Map<number, string>): boolean {
    const head = frame.toString("latin1", 0, HEAD_BYTES);
    const [, id, result, push] = HEAD.exec(head) ?? [];
    if (Number(id) === REPEAT_ID) {
      if (result === "error") throw new Error(`a repeated heartbeat was refused: ${frame}`);
      this.heartbeats.isRepeating = false;
      return false;
    }
    const command = pending.get(Number(id));
    pending.delete(Number(id));
    const kind = result === "error" ? "error" : (command ?? push);
    if (kind === undefined) throw new Error(`a frame is neither a push nor the reply to a command: ${head}`);
    this.#count(kind);
    return true;
  }

  #count(kind: string): void {
    this.frames.set(kind, (this.frames.get(kind) ?? 0) + 1);
    if (kind !== "heartbeat") this.activeAt = performance.now();
  }
}
