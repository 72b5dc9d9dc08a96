/** A backend that receives a webhook, and handles redactions and erasures as docs/webhooks.md asks. */
import type { Stamp } from "../state.js";
import { type Text, textsIn } from "../text.js";
import { type Answer, Backend } from "./backend.js";

export interface Item {
  offset: number;
  id: string;
  from: string;
  time: number;
  sent?: number;
  kind?: string;
  ref?: string;
  stream?: string;
  user?: string;
  mentions?: { users?: string[]; all?: boolean };
  files?: { id: string; name: string; type: string; size: number }[];
}

interface Request {
  data: { life: string; items: Item[] };
}

export function isPart({ stream }: Item): boolean {
  return stream === "part" || stream === "end";
}

/** The time of writing is `sent`, or else the time in a UUIDv7. */
export function stampOf({ offset, id, time, sent }: Item): Stamp {
  const idMs = id[14] === "7" ? Number.parseInt(id.slice(0, 8) + id.slice(9, 13), 16) : undefined;
  return { offset, storedMs: time, writtenMs: sent ?? idMs };
}

export class Receiver extends Backend<Request> {
  readonly received = new Map<Text, Item>();
  /** The texts that it was told to remove. */
  readonly removed = new Set<Text>();
  /** The positions at which it got two different items. It would have skipped the second as a repeat. */
  readonly reusedPositions: string[] = [];
  readonly #idsByPosition = new Map<string, string>();

  protected answer({ data: { life, items } }: Request): Answer {
    for (const item of items) this.#handle(`${life}/${item.offset}`, item);
    return { status: 204 };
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
