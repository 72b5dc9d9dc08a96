/** A TCP proxy that delays each direction of each connection separately. A close is delayed like the bytes before it. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";

/** The proxy stops reading while this many chunks wait. */
const QUEUE_MAX = 1_000;

/** `up` leads from the dialler to the listener. */
export type Direction = "up" | "down";

export interface Connection {
  /** The dialler's port. */
  readonly port: number;
}

export interface Impairment {
  readonly affects: (connection: Connection, direction: Direction) => boolean;
  /** `Infinity` holds everything until the impairment ends. */
  readonly delayMs: number;
  /** How often it has held data back. The proxy counts. */
  hits: number;
}

export class TcpProxy {
  readonly #server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => this.#accept(socket));
  readonly #connections = new Map<Connection, { flush: () => void; destroy: () => void }>();
  #impairment: Impairment | undefined;

  /** @param port 0 takes a free one */
  constructor(
    private readonly targetPort: number,
    public port = 0,
  ) {}

  get connections(): Connection[] {
    return [...this.#connections.keys()];
  }

  async open(): Promise<void> {
    await once(this.#server.listen(this.port, "127.0.0.1"), "listening");
    this.port = (this.#server.address() as AddressInfo).port;
  }

  /** Breaks all connections, and refuses new ones until `open`. */
  close(): void {
    this.#server.close();
    for (const { destroy } of this.#connections.values()) destroy();
  }

  impair(impairment: Impairment | undefined): void {
    this.#impairment = impairment;
    for (const { flush } of this.#connections.values()) flush();
  }

  #accept(near: Socket): void {
    const connection = { port: near.remotePort ?? 0 };
    const far = connect({ host: "127.0.0.1", port: this.targetPort, allowHalfOpen: true, noDelay: true });
    const flushUp = this.#forward(near, far, connection, "up");
    const flushDown = this.#forward(far, near, connection, "down");
    this.#connections.set(connection, {
      flush: () => {
        flushUp();
        flushDown();
      },
      destroy: () => {
        near.destroy();
        far.destroy();
      },
    });
    for (const socket of [near, far]) socket.on("close", () => near.closed && far.closed && this.#connections.delete(connection));
  }

  /** Returns the function that passes on everything that is due. */
  #forward(source: Socket, sink: Socket, connection: Connection, direction: Direction): () => void {
    const queue: { arrivedAt: number; pass: () => void }[] = [];
    let timer: NodeJS.Timeout | undefined;
    const flush = (): void => {
      clearTimeout(timer);
      const impairment = this.#impairment;
      for (let next = queue[0]; next; next = queue[0]) {
        const waitMs = next.arrivedAt + (impairment?.delayMs ?? 0) - performance.now();
        if (waitMs > 0 && impairment?.affects(connection, direction)) {
          impairment.hits++;
          if (Number.isFinite(waitMs)) timer = setTimeout(flush, waitMs);
          break;
        }
        queue.shift();
        next.pass();
      }
      if (queue.length < QUEUE_MAX) source.resume();
      else source.pause();
    };
    const enqueue = (pass: () => void): void => {
      queue.push({ arrivedAt: performance.now(), pass });
      flush();
    };
    source.on("data", (bytes) => enqueue(() => sink.write(bytes)));
    source.on("end", () => enqueue(() => sink.end()));
    source.on("error", () => enqueue(() => sink.destroy()));
    return flush;
  }
}
