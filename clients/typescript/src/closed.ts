/** Brings redactions, erasures, deletions and restores to the cached rooms that nothing subscribes to. */
import type { Account } from "./account.js";
import { KEPT, METAS, type RoomCache } from "./cache.js";
import type { Connection } from "./connection.js";
import { RoomkeeperError } from "./errors.js";
import { isRemoval, redactedIds } from "./rows.js";
import { atLeast, background } from "./time.js";
import type { Vault } from "./vault.js";
import { isGone, isNoGrant } from "./wire.js";

/** Open rooms go first after connecting. */
const FIRST_ROUND_MS = 2_000;
const ROUND_MS = 300_000;
/** Pause between two rooms. */
const ROOM_MS = 200;

export interface ClosedRoomsHost {
  cache: (name: string) => RoomCache;
  /** Whether something subscribes to a room. */
  isOpen: (name: string) => boolean;
  /** These messages were redacted or erased. */
  redacted: (name: string, ids: ReadonlySet<string>) => void;
  /** Memory may hold content that the device has removed. */
  unload: (name: string) => void;
  /** Deletes a room's messages. */
  forget: (name: string) => void;
  /** The user's grant did not allow reading. */
  noGrant: (name: string) => void;
}

export class ClosedRooms {
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(
    private readonly account: Account,
    private readonly connection: Connection,
    private readonly vault: Vault,
    private readonly host: ClosedRoomsHost,
  ) {}

  online(): void {
    this.#schedule(FIRST_ROUND_MS);
  }

  offline(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  /** Updates one of the `remaining` rooms after a pause. Without them, it starts a round. */
  #schedule(ms: number, remaining?: string[]): void {
    const timer = background(async () => {
      const names = remaining ?? (await this.#list());
      const name = names.pop();
      if (name !== undefined) await this.#update(name, () => timer !== this.#timer || this.host.isOpen(name));
      if (timer !== this.#timer) return;
      if (names.length > 0) this.#schedule(ROOM_MS, names);
      else this.#schedule(ROUND_MS);
    }, atLeast(ms));
    this.#timer = timer;
  }

  async #list(): Promise<string[]> {
    const names = this.account.lives((await this.vault.list(METAS)) ?? []).map(([name]) => name);
    return names.filter((name) => !this.host.isOpen(name));
  }

  async #update(room: string, isOver: () => boolean): Promise<void> {
    const cache = this.host.cache(room);
    const { meta, rows = [] } = (await cache.load()) ?? {};
    if (isOver() || meta?.life === undefined || !rows[0]) return;
    const start = (rows.findLast((row) => !row.acked)?.offset ?? rows[0].offset - 1) + 1;
    try {
      for (let offset = start; offset < start + KEPT; ) {
        const { items, next } = await this.connection.request("history", { room, life: meta.life, from: { offset } });
        if (isOver() || items.length === 0) return;
        this.vault.cache(cache.entries(items, next - 1, meta));
        if (items.some(isRemoval)) this.host.redacted(room, redactedIds([...rows, ...items]));
        // Memory may reach back further than the device.
        if (items.some(({ kind }) => kind === "erasure")) this.host.unload(room);
        offset = next;
      }
    } catch (error) {
      if (!(error instanceof RoomkeeperError)) throw error;
      if (isOver()) return;
      if (isNoGrant(error)) this.host.noGrant(room);
      // The next round tries again.
      if (!isGone(error) && error.code !== "trimmed") return;
    }
    // The life has ended, or the device has missed items.
    this.host.forget(room);
  }
}
