/** A backend that receives a webhook, and handles redactions and erasures as docs/webhooks.md asks. */
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { type Text, textsIn } from "../text.js";

export interface Item {
  offset: number;
  id: string;
  from: string;
  kind?: string;
  ref?: string;
  stream?: string;
  user?: string;
}

export function isPart({ stream }: Item): boolean {
  return stream === "part" || stream === "end";
}

export class Receiver {
  readonly received = new Map<Text, Item>();
  /** The texts that it was told to remove. */
  readonly removed = new Set<Text>();
  /** The positions at which it got two different items. It would have skipped the second as a repeat. */
  readonly reusedPositions: string[] = [];
  readonly #idsByPosition = new Map<string, string>();
  readonly #server = createServer((request, response) => {
    json(request).then(
      (body) => {
        const { life, items } = (body as { data: { life: string; items: Item[] } }).data;
        for (const item of items) this.#handle(`${life}/${item.offset}`, item);
        response.writeHead(204).end();
      },
      // A killed node cuts its request short, and repeats it later.
      () => response.writeHead(400).end(),
    );
  });

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  async start(): Promise<void> {
    await once(this.#server.listen(0, "127.0.0.1"), "listening");
  }

  stop(): void {
    this.#server.close().closeAllConnections();
  }

  #handle(position: string, item: Item): void {
    if ((this.#idsByPosition.get(position) ?? item.id) !== item.id) this.reusedPositions.push(position);
    this.#idsByPosition.set(position, item.id);
    for (const text of textsIn(item)) this.received.set(text, item);
    if (item.kind === undefined) return;
    for (const [text, earlier] of this.received) {
      const message = earlier.kind === "edit" || isPart(earlier) ? earlier.ref : earlier.id;
      if (item.kind === "redaction" && (item.ref === message || item.ref === earlier.id)) this.removed.add(text);
      if (item.kind === "erasure" && item.user === earlier.from) this.removed.add(text);
    }
  }
}
