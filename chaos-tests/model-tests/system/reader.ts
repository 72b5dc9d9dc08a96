/** What a client has received through one transport. */
import type { Item } from "./receiver.js";
import type { Credential } from "./tokens.js";

/** What to read, and as whom. */
export interface Source {
  url: string;
  room: string;
  credential: Credential;
  from: number | "beginning";
  /** Overrides `from` in server-sent events. */
  lastEventId?: string | undefined;
}

/** After these, a client tries again. */
const INTERRUPTIONS = ["closed", "moved", "unavailable", "timeout", "rate_limited"];

export class Reader {
  readonly items: Item[] = [];
  /** The offset at which the node began, and the life that it named. */
  start: { from: number; life: string | undefined } | undefined;
  /** The next offset to arrive. */
  next = 0;
  /** Why it has ended: an error's code, or `closed`, `moved` or `deleted`. Items that arrive later are still recorded. */
  end: string | undefined;
  lastEventId: string | undefined;
  readonly #closing = new AbortController();

  /** Tells the transport to close its connection. */
  get signal(): AbortSignal {
    return this.#closing.signal;
  }

  get isInterrupted(): boolean {
    return this.end !== undefined && INTERRUPTIONS.includes(this.end);
  }

  begin(from: number, life?: string): void {
    this.start = { from, life };
    this.next = from;
  }

  add(items: Item[]): void {
    for (const item of items) {
      this.items.push(item);
      this.next = item.offset + 1;
    }
  }

  /** The first reason counts. */
  finish(reason: string): void {
    this.end ??= reason;
  }

  close(): void {
    this.#closing.abort();
  }
}
