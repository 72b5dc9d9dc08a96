/** Brings redactions, erasures, deletions and restores to the cached rooms that nothing subscribes to, and sends their read marks. */

import { atLeast, background } from "../base/time.js";
import type { Connection } from "../connection/connection.js";
import type { Account } from "../device/account.js";
import { KEPT, type RoomCache } from "../device/cache.js";
import { METAS, type Meta } from "../device/meta.js";
import type { Vault } from "../storage/vault.js";
import { RoomkeeperError } from "../types/errors.js";
import { type Continuation, continuationOf, currentOf, toRestore } from "../wire/lineage.js";
import { isGone, isNoGrant, type Life, READER, ServerError, type Summary } from "../wire/protocol.js";
import { isRemoval, isRenaming, type Row, redactedIds } from "../wire/rows.js";

/** Open rooms go first after connecting. */
const FIRST_ROUND_MS = 2_000;
const ROUND_MS = 300_000;
/** Pause between two rooms. */
const ROOM_MS = 500;
/** Pause after a lost connection or a busy server. */
const TROUBLE_MS = 30_000;

export interface ClosedRoomsHost {
  cache: (name: string) => RoomCache;
  /** Whether a subscription keeps a room's copy current. */
  isOpen: (name: string) => boolean;
  /** A room's summary, if the inbox keeps it current. */
  summary: (name: string) => Summary | undefined;
  /** A round over all closed rooms begins. */
  round: () => void;
  /** These messages were redacted or erased. */
  redacted: (name: string, ids: ReadonlySet<string>) => void;
  /** Memory may hold content that the device has removed. */
  unload: (name: string) => void;
  /** Deletes a room's messages. */
  forget: (name: string) => void;
  /** Moves a room in memory to the life that continues its own. Returns false if memory lacks the room. */
  continueIn: (name: string, current: Life) => boolean;
  /** The user's grant did not allow reading. */
  noGrant: (name: string) => void;
}

export class ClosedRooms {
  #timer: ReturnType<typeof setTimeout> | undefined;
  /** The rooms that this round has not updated yet. */
  #remaining: string[] = [];
  /** The earliest time of the next update. It outlasts the connection, so that a failover starts no rounds. */
  #due = 0;

  constructor(
    private readonly account: Account,
    private readonly connection: Connection,
    private readonly vault: Vault,
    private readonly keepsExpired: boolean,
    private readonly host: ClosedRoomsHost,
  ) {}

  online(): void {
    this.#schedule(Math.min(Math.max(this.#due - Date.now(), FIRST_ROUND_MS), ROUND_MS));
  }

  offline(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (this.#due > 0) this.#due = Math.max(this.#due, Date.now() + TROUBLE_MS);
  }

  /** Updates the next room after a pause. */
  #schedule(ms: number): void {
    const timer = background(async () => {
      if (this.#remaining.length === 0) this.#remaining = await this.#list();
      const name = this.#remaining.pop();
      if (name !== undefined) await this.#update(name, () => timer !== this.#timer || this.host.isOpen(name));
      if (timer !== this.#timer) return;
      this.#due = Math.max(this.#due, Date.now() + (this.#remaining.length > 0 ? ROOM_MS : ROUND_MS));
      this.#schedule(Math.min(this.#due - Date.now(), ROUND_MS));
    }, atLeast(ms));
    this.#timer = timer;
  }

  async #list(): Promise<string[]> {
    this.host.round();
    const names = this.account.lives((await this.vault.list(METAS)) ?? []).map(([name]) => name);
    return names.filter((name) => !this.host.isOpen(name));
  }

  async #update(room: string, isOver: () => boolean, mayRepeat = true): Promise<void> {
    const cache = this.host.cache(room);
    const { meta, rows = [] } = (await cache.load()) ?? {};
    if (isOver() || meta?.life === undefined) return;
    const watched = this.host.summary(room);
    const summary = watched?.life === meta.life ? watched : undefined;
    if (meta.isReadUnsent && meta.read > (summary?.committed ?? 0))
      this.connection.request("commit", { room, life: meta.life, consumer: READER, offset: meta.read }).catch(() => {
        // The next round tries again.
      });
    if (!rows[0]) return;
    const start = (rows.findLast((row) => !row.acked)?.offset ?? rows[0].offset - 1) + 1;
    if (summary?.head === start && (this.keepsExpired || summary.first <= rows[0].offset)) return;
    try {
      for (let offset = start; offset < start + KEPT;) {
        const { items, next } = await this.connection.request("history", { room, life: meta.life, from: { offset } });
        if (isOver()) return;
        if (items.length === 0) return await this.#trim(room, meta, rows[0].offset, isOver);
        this.vault.cache(cache.entries(items, next - 1, meta));
        if (items.some(isRemoval)) this.host.redacted(room, redactedIds([...rows, ...items]));
        if (items.some(isRenaming)) return this.host.forget(room);
        // Memory may reach back further than the device.
        if (items.some(({ kind }) => kind === "erasure")) this.host.unload(room);
        offset = next;
      }
    } catch (error) {
      if (!(error instanceof RoomkeeperError)) throw error;
      if (isOver()) return;
      if (error.retry) this.#due = Date.now() + TROUBLE_MS;
      if (isNoGrant(error)) this.host.noGrant(room);
      const continuation = continuationOf(meta.current ?? { life: meta.life }, currentOf(error));
      // Only the server knows whether a lost redaction still applies.
      if (continuation && !rows.some((row) => row.offset >= (continuation.from ?? 1) && isRemoval(row))) {
        if (!this.host.continueIn(room, continuation.current)) await this.#restore(cache, meta, rows, continuation);
        return mayRepeat ? this.#update(room, isOver, false) : undefined;
      }
      // The next round tries again.
      if (!isGone(error) && error.code !== "trimmed") return;
    }
    // The life has ended, or the device has missed items.
    this.host.forget(room);
  }

  /** Deletes what the server has trimmed. Only a join would tell whether that is because `retain_ms` has changed. */
  async #trim(room: string, { life }: Meta, offset: number, isOver: () => boolean): Promise<void> {
    if (this.keepsExpired) return;
    try {
      await this.connection.request("history", { room, life, from: { offset }, limit: 1 });
    } catch (error) {
      if (!(error instanceof ServerError) || error.first === undefined || isOver()) throw error;
      void this.host.cache(room).forget(error.first);
      this.host.unload(room);
    }
  }

  async #restore(cache: RoomCache, meta: Meta, rows: readonly Row[], continuation: Continuation): Promise<void> {
    const restored = cache.restore(meta, continuation);
    await this.vault.write([[cache.metaKey, { ...restored, unreported: toRestore(continuation, rows) } satisfies Meta]]);
  }
}
