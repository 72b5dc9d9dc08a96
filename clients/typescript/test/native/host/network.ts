/** What React Native's WebSocket and Expo's `fetch` do outside JavaScript. */
import { WebSocket } from "ws";

export interface Head {
  readonly status: number;
  readonly headers: [string, string][];
}

export class Network {
  /** A socket receives nothing more once it has sent a frame with this text. */
  losesRepliesAfter: string | undefined;
  readonly #sockets = new Map<number, WebSocket>();
  readonly #requests = new Map<number, { readonly abort: AbortController; reader?: ReadableStreamDefaultReader<Uint8Array> | undefined }>();

  constructor(private readonly emit: (event: string, payload: object) => void) {}

  connect(id: number, url: string, protocols: string[]): void {
    const socket = new WebSocket(url, protocols, { origin: new URL(url.replace(/^ws/, "http")).origin });
    this.#sockets.set(id, socket);
    socket.on("open", () => this.emit("websocketOpen", { id, protocol: socket.protocol }));
    socket.on("message", (data) => this.emit("websocketMessage", { id, type: "text", data: String(data) }));
    socket.on("error", ({ message }) => this.emit("websocketFailed", { id, message }));
    socket.on("close", (code, reason) => {
      // Phones report a connection that ends without a close frame as a failure.
      if (code === 1006) this.emit("websocketFailed", { id, message: "the connection was reset" });
      else this.emit("websocketClosed", { id, code, reason: String(reason) });
    });
  }

  send(id: number, text: string): void {
    const socket = this.#sockets.get(id)!;
    if (this.losesRepliesAfter && text.includes(this.losesRepliesAfter)) socket.removeAllListeners("message");
    socket.send(text);
  }

  close(id: number, code: number): void {
    this.#sockets.get(id)!.close(code);
  }

  async request(id: number, url: string, init: RequestInit, body: Uint8Array | null): Promise<Head> {
    const abort = new AbortController();
    this.#requests.set(id, { abort });
    const response = await fetch(url, { ...init, body: body as BodyInit | null, signal: abort.signal });
    this.#requests.set(id, { abort, reader: response.body?.getReader() });
    return { status: response.status, headers: [...response.headers] };
  }

  /** Returns the response's next bytes, or `null` at its end. */
  async read(id: number): Promise<Uint8Array | null> {
    return (await this.#requests.get(id)!.reader?.read())?.value ?? null;
  }

  cancel(id: number): void {
    this.#requests.get(id)?.abort.abort();
  }

  end(): void {
    for (const socket of this.#sockets.values()) socket.terminate();
    for (const { abort } of this.#requests.values()) abort.abort();
  }
}
