/** Deletes messages that are older than their room's `retain_ms`: without a connection, in closed rooms, and for all users of the device. */

import { background } from "../base/time.js";
import type { Vault } from "../storage/vault.js";
import type { Entry } from "../types/storage.js";
import type { Row } from "../wire/rows.js";
import { METAS, type Meta, rowsPrefix } from "./meta.js";

/** Key of how far this device's clock is ahead of the server's. */
const CLOCK = "clock";
/** Timers stop while a device sleeps, so the clock is read at least this often. */
const CHECK_MS = 60_000;
/** A room is swept at most once per hundredth of its retention, within these bounds: a sweep reads all of its rows. */
const SWEEP_MS_MIN = 250;
const SWEEP_MS_MAX = 60_000;

export class Expiry {
  /** When each task is due, by the server's clock. */
  readonly #tasks = new Map<unknown, { readonly due: number; readonly run: () => void }>();
  #timer: ReturnType<typeof setTimeout> | undefined;
  #timerDue = Number.POSITIVE_INFINITY;
  #aheadMs: number | undefined;
  #loading: Promise<void> | undefined;

  constructor(
    private isEnabled: boolean,
    private readonly vault: Vault,
  ) {}

  /** Reads the clock's last known error, which applies until the client connects. */
  loaded(): Promise<void> {
    this.#loading ??= this.vault.list(CLOCK).then((entries) => {
      this.#aheadMs ??= Number(entries?.[0]?.[1]) || 0;
    });
    return this.#loading;
  }

  setClock(aheadMs: number): void {
    if (aheadMs !== this.#aheadMs) void this.vault.write([[CLOCK, aheadMs]]);
    this.#aheadMs = aheadMs;
    this.check();
  }

  hasExpired(time: number, retainMs: number | undefined): boolean {
    return this.isEnabled && retainMs !== undefined && time + retainMs <= this.#now();
  }

  /** Calls `run` when a message of this time has expired. Only the earliest task of each `key` runs. */
  schedule(key: unknown, time: number, retainMs: number | undefined, run: () => void): void {
    if (!this.isEnabled || retainMs === undefined || !Number.isFinite(time)) return;
    const due = Math.max(time + retainMs, this.#now() + Math.min(Math.max(retainMs / 100, SWEEP_MS_MIN), SWEEP_MS_MAX));
    if (due < (this.#tasks.get(key)?.due ?? Number.POSITIVE_INFINITY)) this.#tasks.set(key, { due, run });
    this.#wakeAt(due);
  }

  cancel(...keys: unknown[]): void {
    for (const key of keys) this.#tasks.delete(key);
  }

  /** Runs the tasks that are due. */
  check(): void {
    clearTimeout(this.#timer);
    this.#timerDue = Number.POSITIVE_INFINITY;
    for (const [key, { due, run }] of [...this.#tasks]) {
      if (due > this.#now()) this.#wakeAt(due);
      else {
        this.#tasks.delete(key);
        run();
      }
    }
  }

  /** Deletes expired rows from the device: in the room with this meta, or in all rooms. */
  async sweep(metaKey?: string): Promise<void> {
    if (!this.isEnabled) return;
    await this.loaded();
    const metas = await (metaKey === undefined ? this.vault.list(METAS) : this.vault.list(metaKey, `${metaKey}\x01`));
    for (const [key, meta] of metas ?? []) {
      const retainMs = (meta as Meta | null)?.retainMs;
      if (retainMs === undefined) continue;
      const select = (entries: readonly Entry[]) => {
        const hasExpired = (entry: Entry) => this.hasExpired(timeOf(entry), retainMs);
        this.sweepLater(key, Math.min(...entries.filter((entry) => !hasExpired(entry)).map(timeOf)), retainMs);
        return entries.filter(hasExpired).map(([row]): Entry => [row, undefined]);
      };
      await this.vault.rewrite(select, rowsPrefix(key));
    }
  }

  /** Sweeps a room when a row of this time has expired. */
  sweepLater(metaKey: string, time: number, retainMs: number | undefined): void {
    this.schedule(metaKey, time, retainMs, () => void this.sweep(metaKey));
  }

  close(): void {
    this.isEnabled = false;
    this.#tasks.clear();
    clearTimeout(this.#timer);
  }

  /** The server's time. */
  #now(): number {
    return Date.now() - (this.#aheadMs ?? 0);
  }

  #wakeAt(due: number): void {
    if (due >= this.#timerDue) return;
    this.#timerDue = due;
    clearTimeout(this.#timer);
    this.#timer = background(() => this.check(), Math.min(due - this.#now(), CHECK_MS));
  }
}

/** A damaged row counts as old: the server has the original. */
function timeOf([, row]: Entry): number {
  return (row as Row | null)?.time ?? 0;
}
