/** The messages of a room that are in memory, and the gaps between them. */
import type { Gap, Item, Json, Message } from "./types.js";
import type { Item as WireItem } from "./wire.js";

/** Limit of messages in memory. When it is exceeded, the older half is dropped and can be loaded again. */
const CELLS_MAX = 10_000;

/** A message as stored on this device. `acked`: an own one that the server has, but has not delivered yet. Its time is this device's. */
export type Stored = Pick<WireItem, "offset" | "id" | "from" | "time" | "data" | "data_b64" | "kind"> & { readonly acked?: true };

/** An offset and its item; `undefined` for item kinds that this client does not know. */
interface Cell<T> {
  readonly offset: number;
  readonly item: Item<T> | undefined;
  /** Whether it counts as unread until the read position has passed it. */
  readonly isOthers?: boolean;
}

export class Log<T> {
  /** Sorted by offset. Offsets that are not consecutive mean a gap. */
  #cells: Cell<T>[] = [];
  /** The oldest offset that the server keeps, as far as known. */
  first = 1;

  constructor(
    private readonly parse: (data: Json) => T,
    private readonly isOwn: (user: string) => boolean,
  ) {}

  get start(): number | undefined {
    return this.#cells[0]?.offset;
  }

  get last(): number | undefined {
    return this.#cells.at(-1)?.offset;
  }

  /** The item at this offset; `undefined` if it is not in memory. */
  at(offset: number): Item<T> | undefined {
    return offset > (this.last ?? 0) ? undefined : this.#cells.find((cell) => cell.offset === offset)?.item;
  }

  /** The offset after which to join: the last one, or the one before the newest gap if that is at most `missingMax` back. */
  resumeAfter(missingMax: number): number | undefined {
    const [first] = this.missing() ?? [];
    const before = first !== undefined && first > (this.start ?? 0) ? first - 1 : undefined;
    return before !== undefined && this.last! - before <= missingMax ? before : this.last;
  }

  clear(): void {
    this.#cells = [];
    this.first = 1;
  }

  /** Adds messages; returns those that are new. */
  add(items: readonly Stored[]): Stored[] {
    const last = this.last ?? 0;
    const isBehind = items.every((item, at) => item.offset > (items[at - 1]?.offset ?? last));
    const known = isBehind ? undefined : new Set(this.#cells.map((cell) => cell.offset));
    const fresh = known ? items.filter((item) => !known.has(item.offset)) : [...items];
    if (fresh.length === 0) return fresh;
    this.#cells.push(...fresh.map((item) => this.#cell(item)));
    if (!isBehind) this.#cells.sort((a, b) => a.offset - b.offset);
    else if (this.#cells.length > CELLS_MAX) this.#cells.splice(0, this.#cells.length - CELLS_MAX / 2);
    return fresh;
  }

  /** First and last offset of the newest gap that the server can fill, including the one before the first message. */
  missing(): [number, number] | undefined {
    for (let at = this.#cells.length - 1; at >= 0; at--) {
      const before = Math.max(this.#cells[at - 1]?.offset ?? 0, this.first - 1);
      const here = this.#cells[at]!.offset;
      if (here <= this.first) return undefined;
      if (here - before > 1) return [before + 1, here - 1];
    }
    return undefined;
  }

  /** Number of other users' messages after an offset. Messages that are not loaded count as theirs. */
  othersAfter(offset: number): number {
    let count = 0;
    for (let at = this.#cells.length - 1; at >= 0 && this.#cells[at]!.offset > offset; at--) {
      if (this.#cells[at]!.isOthers) count++;
    }
    const start = this.start;
    return start === undefined ? 0 : count + Math.max(0, start - 1 - Math.max(offset, this.first - 1));
  }

  /** The list for the user. It begins with a gap only if the messages before it were trimmed, or at offset `from`. */
  items(from?: number): Item<T>[] {
    const items: Item<T>[] = [];
    const start = this.start ?? 1;
    let next = from ?? (start <= this.first ? 1 : start);
    for (const { offset, item } of this.#cells) {
      if (offset < next) continue;
      if (offset > next) {
        const gone = Math.min(offset, this.first) - 1;
        if (gone >= next) items.push(gap("trimmed", next, gone));
        if (offset > Math.max(next, gone + 1)) items.push(gap("not-loaded", Math.max(next, gone + 1), offset - 1));
      }
      const before = items.at(-1);
      if (isPrivate(item) && isPrivate(before) && before.last === offset - 1) items[items.length - 1] = { ...before, last: offset };
      else if (item) items.push(item);
      next = offset + 1;
    }
    if (from === undefined && this.start === undefined && this.first > 1) items.push(gap("trimmed", 1, this.first - 1));
    return items;
  }

  #cell({ offset, id, from, time, data, data_b64, kind }: Stored): Cell<T> {
    if (data_b64 !== undefined) return { offset, item: gap("unreadable", offset, offset) };
    const own = this.isOwn(from);
    if (data === undefined && kind !== undefined) return { offset, item: undefined };
    if (data === undefined) return { offset, item: { ...gap("unreadable", offset, offset), private: true }, isOthers: !own };
    try {
      const message: Message<T> = { kind: "message", id, state: "stored", data: this.parse(data), from, own, time, offset };
      return { offset, item: message, isOthers: !own };
    } catch {
      return { offset, item: gap("unreadable", offset, offset) };
    }
  }
}

function isPrivate<T>(item: Item<T> | undefined): item is Gap {
  return item?.kind === "gap" && item.private === true;
}

function gap(reason: Gap["reason"], first: number, last: number): Gap {
  return { kind: "gap", id: `${reason}-${first}`, first, last, reason };
}
