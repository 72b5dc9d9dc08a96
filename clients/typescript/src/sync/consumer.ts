/** Reads a room from a named cursor, with credit, across reconnects and changes of owner. */

import { guard } from "../base/store.js";
import { pause } from "../base/time.js";
import { type Connection, closed } from "../connection/connection.js";
import type { SocketPool, Subscriber } from "../connection/pool.js";
import type { KnownRooms } from "../device/known.js";
import type { ConsumedItem, Consumer, ConsumerOptions } from "../types/consumer.js";
import { RoomkeeperError } from "../types/errors.js";
import { continuationOf, currentOf } from "../wire/lineage.js";
import { type From, isGone, isNoGrant, isUnknown, type JoinOk, type Life, type Push, roomDeleted } from "../wire/protocol.js";
import { gap, isRemoval, type Reader, type Row, redactedIds, scrub, toAccessChange, toItem } from "../wire/rows.js";

const CREDIT = 100;
const CREDIT_MAX = 10_000;

/** Starts a consumer. An entry point may load the class first. */
export type Consume = <T>(...args: ConstructorParameters<typeof RoomConsumer<T>>) => Consumer<T>;

export class RoomConsumer<T> implements Subscriber {
  readonly api: Consumer<T>;
  readonly #credit: number;
  readonly #onRestore: ConsumerOptions["onRestore"];
  /** For each restore: the last offset that it kept, and the position before it. */
  readonly #restores: { readonly kept: number; readonly position: number }[] = [];
  /** Set while the loop runs. */
  #socket: Connection | undefined;
  /** The user of the first join. Cursors belong to a user. */
  #user: string | undefined;
  #life: Life | undefined;
  /** Offset of the last item that the loop has received, or else the cursor. Unknown until the first join. */
  #position: number | undefined;
  /** First offset of the subscription. Earlier items that the loop has not received were trimmed. */
  #from = 0;
  /** Items that the loop has not received yet. The credit limits them. */
  #buffer: Row[] = [];
  #state: "idle" | "joining" | "joined" = "idle";
  /** Number of the current join; the results of earlier ones are ignored. */
  #joins = 0;
  #error: RoomkeeperError | undefined;
  #isClosed = false;
  #wake = () => {};

  constructor(
    private readonly room: string,
    private readonly name: string,
    { credit = CREDIT, onRestore }: ConsumerOptions,
    private readonly reader: Reader<T>,
    private readonly main: Connection,
    private readonly pool: SocketPool,
    private readonly known: KnownRooms,
  ) {
    if (!Number.isInteger(credit) || credit < 1 || credit > CREDIT_MAX) {
      throw new TypeError(`credit: ${credit} is not a whole number from 1 to ${CREDIT_MAX}`);
    }
    this.#credit = credit;
    this.#onRestore = onRestore;
    const items = this.#items();
    this.api = { [Symbol.asyncIterator]: () => items, commit: (offset) => this.#commit(offset), close: () => this.#close() };
  }

  changed(): void {
    const socket = this.#socket;
    if (!socket) return;
    if (this.main.isClosed) this.#close();
    this.#error ??= this.main.failure ?? socket.failure;
    if (!socket.isOnline) this.#restart();
    else if (this.#state === "idle" && !this.#error) void this.#join(socket, 0);
    this.#wake();
  }

  push({ messages, moved, deleted }: Push): void {
    if (this.#state !== "joined" || !this.#socket) return;
    if (messages) this.#buffer.push(...messages.items);
    if (messages?.items.some(isRemoval)) {
      const ids = redactedIds(this.#buffer);
      this.#buffer = this.#buffer.map((row) => scrub(row, ids));
    }
    // The join tells whether another life continues this one.
    if (deleted) void this.#join(this.#socket, 0, this.#buffer);
    if (moved) void this.#join(this.#socket, moved.retry_after_ms ?? 0);
    this.#wake();
  }

  async *#items(): AsyncGenerator<ConsumedItem<T>, void, void> {
    if (this.main.isClosed) throw closed();
    if (this.#isClosed) return;
    this.#socket = this.pool.add(this.room, this);
    try {
      this.changed();
      while (!this.#isClosed) {
        const item = this.#take();
        if (item) yield item;
        else if (this.#error) throw this.#error;
        else await new Promise<void>((resolve) => (this.#wake = resolve));
      }
    } finally {
      this.#close();
    }
  }

  #take(): ConsumedItem<T> | undefined {
    const next = (this.#position ?? this.#from) + 1;
    if (next < this.#from) {
      this.#position = this.#from - 1;
      return { ...gap("trimmed", next, this.#position), offset: this.#position };
    }
    const row = this.#buffer.shift();
    if (!row) return undefined;
    this.#position = row.offset;
    return toConsumed(row, this.reader);
  }

  /** Ends the subscription. The next one delivers the buffered items again, so that they never exceed the credit. */
  #restart(): number {
    this.#state = "idle";
    if (!this.#error) this.#buffer = [];
    return ++this.#joins;
  }

  /** @param remaining the last items of a life that has ended; the loop receives them unless the room was restored */
  async #join(socket: Connection, waitMs: number, remaining?: Row[]): Promise<void> {
    const join = this.#restart();
    const isOver = () => join !== this.#joins;
    this.#state = "joining";
    if (waitMs > 0) await pause(waitMs);
    let from: From = this.#position === undefined ? "committed" : { offset: this.#position + 1 };
    const retry = socket.retrying({ kind: "read", room: this.room, isOver });
    while (!isOver()) {
      try {
        const fields = { ...this.#target(socket), from, credit: this.#credit, presence: false };
        // Taken at once: items may arrive before a promise goes on.
        const ask = async (life = fields.life) =>
          isOver() || socket.request("join", { ...fields, life }, (ok) => isOver() || this.#joined(ok));
        await retry.track(!this.#life && this.known.has(this.room) ? this.known.ifExists(this.room, ask) : ask());
        return;
      } catch (error) {
        if (isOver() || !(error instanceof RoomkeeperError) || this.#continues(error)) return;
        if (error.code === "trimmed") from = "beginning";
        else if (isUnknown(error) || error.retry) await retry.wait(error);
        else {
          if (isNoGrant(error)) void this.known.addPrivate([this.room]);
          const isDeleted = remaining !== undefined && isGone(error);
          if (isDeleted) this.#buffer = remaining;
          this.#error = isDeleted ? roomDeleted() : error;
          return this.#wake();
        }
      }
    }
  }

  /** If the error names a life that continues the consumer's, goes back to the last offset that both share and joins it. */
  #continues(error: unknown): boolean {
    const continuation = continuationOf(this.#life, currentOf(error));
    if (!continuation) return false;
    const { current, from = 1 } = continuation;
    const position = this.#position ?? 0;
    this.#restores.push({ kept: from - 1, position });
    this.#life = current;
    // Without a known offset, only the restored cursor tells what was processed.
    this.#position = continuation.from === undefined ? undefined : Math.min(position, from - 1);
    this.#from = 0;
    if (this.#socket) void this.#join(this.#socket, 0);
    guard(() => this.#onRestore?.({ from }));
    return true;
  }

  #joined({ life, from, committed, current }: JoinOk): void {
    if (current?.access === "granted") void this.known.addPrivate([this.room]);
    this.#state = "joined";
    this.#life = current ?? { life };
    this.#from = from;
    // A new consumer has missed nothing.
    this.#position ??= committed || from - 1;
    this.#wake();
  }

  /** The fields that name the cursor. Throws if the socket is another user's. */
  #target(socket: Connection): { room: string; consumer: string; life?: string } {
    if (socket.isOnline) {
      const { user } = socket.state.getSnapshot();
      this.#user ??= user;
      if (user !== this.#user)
        throw new RoomkeeperError("forbidden", "another user is signed in than the one who started the consumer", false);
    }
    return { room: this.room, consumer: this.name, ...(this.#life !== undefined && { life: this.#life.life }) };
  }

  async #commit(offset = this.#position ?? 0): Promise<void> {
    // The restores since the item was received begin here. The cursor must not pass the items that have replaced a lost one.
    const since =
      offset <= (this.#position ?? 0) ? this.#restores.length : this.#restores.findLastIndex(({ position }) => offset <= position);
    if (!Number.isInteger(offset) || offset < 0 || since < 0) {
      throw new TypeError(`offset: ${offset} is not the offset of an item that this consumer has received`);
    }
    if (offset === 0) return;
    const retry = (this.#socket ?? this.main).retrying({ kind: "write", room: this.room });
    for (;;) {
      // Only a commit on the subscription's socket renews its credit.
      const socket = this.#socket ?? this.main;
      const life = this.#life?.life;
      const kept = Math.min(offset, ...this.#restores.slice(since).map(({ kept }) => kept));
      try {
        await retry.track(socket.request("commit", { ...this.#target(socket), offset: kept }));
        return;
      } catch (error) {
        if (life !== this.#life?.life || this.#continues(error)) continue;
        if (!(error instanceof RoomkeeperError) || (!isUnknown(error) && !error.retry)) throw error;
        const failure = this.main.failure ?? socket.failure;
        if (failure) throw failure;
        await retry.wait(error);
      }
    }
  }

  #close(): void {
    this.#isClosed = true;
    this.#restart();
    this.#socket = undefined;
    this.pool.remove(this.room, this);
    this.#wake();
  }
}

/** Every offset becomes an item, because the loop has to commit it to get more credit. */
function toConsumed<T>(row: Row, reader: Reader<T>): ConsumedItem<T> {
  const { kind, offset, id, from, time, ref } = row;
  if (kind === undefined) return { ...toItem(row, undefined, reader), offset };
  if (kind === "redaction" && ref !== undefined) return { kind, offset, id, from, time, ref };
  if (kind === "edit" && ref !== undefined) {
    const item = toItem(row, row, reader);
    return item.kind === "gap" ? { ...item, offset } : { kind, offset, id, from, time, ref, data: item.data };
  }
  return toAccessChange(row) ?? { ...gap("unreadable", offset, offset), offset };
}
