/** This device's copy of a room, for the current user. */

import type { Vault } from "../storage/vault.js";
import type { Entry } from "../types/storage.js";
import type { Continuation } from "../wire/lineage.js";
import { lacksFiles, type Row, redactedIds, scrub } from "../wire/rows.js";
import type { Account } from "./account.js";
import type { Expiry } from "./expiry.js";
import { ENDED, METAS, type Meta, rowsPrefix } from "./meta.js";
import { ownersOf, retainThumbnails, type Thumbnail, thumbnailKey } from "./thumbnails.js";

/** Number of items that stay on the device per room, the newest ones. */
export const KEPT = 1_000;

export interface Cached {
  readonly meta: Meta | undefined;
  /** Sorted by offset. */
  readonly rows: readonly Row[];
  /** False if the rows may lack an edit, a redaction or files: some are missing, or an older client stored them. */
  readonly isComplete: boolean;
}

export class RoomCache {
  /** Ids for the scrub that is waiting for the disk, and the rows it concerns. */
  #due: { readonly prefix: string; readonly ids: Set<string> } | undefined;
  /** The last deletion of rows. `load` waits for it. */
  #deleting: Promise<void> | undefined;
  /** The thumbnails of one screen share a read, and those that arrive together share a write. */
  #reading: Promise<readonly Entry[] | undefined> | undefined;
  readonly #shown = new Map<string, Thumbnail>();

  constructor(
    private readonly name: string,
    private readonly account: Account,
    private readonly vault: Vault,
    private readonly expiry: Expiry,
  ) {}

  get metaKey(): string {
    return METAS + this.account.keyOf(this.name);
  }

  /** Reads the room, and finishes deletions that a crash has interrupted. Returns `undefined` if the disk fails. */
  async load(): Promise<Cached | undefined> {
    const prefix = this.#prefix;
    const { metaKey } = this;
    await this.#deleting;
    const metas = await this.vault.list(metaKey, `${metaKey}\x01`);
    const entries = metas && (await this.vault.list(prefix));
    if (!metas || !entries) return undefined;
    const meta = (metas[0]?.[1] ?? undefined) as Meta | undefined;
    const foreign = rowsOf(entries).filter((row) => !belongsTo(row, meta));
    if (foreign.length > 0) {
      void this.vault.write(foreign.map(({ offset }) => [keyOf(prefix, offset), undefined]));
      this.vault.compact();
    }
    const all = rowsOf(entries)
      .filter((row) => belongsTo(row, meta))
      .sort((a, b) => a.offset - b.offset);
    const oldest = (all.findLast((row) => !row.acked)?.offset ?? 0) - KEPT;
    const ids = redactedIds(all);
    if (prefix === this.#prefix) {
      if (all[0] && all[0].offset <= oldest) void this.forget(oldest + 1);
      if (all.some((row) => scrub(row, ids) !== row) || retainThumbnails(prefix, entries, all).length > 0) this.scrub();
    }
    const rows = all.filter((row) => row.offset > oldest).map((row) => scrub(row, ids));
    const delivered = rows.filter((row) => !row.acked);
    const isComplete = delivered.every((row, at) => row.offset === delivered[0]!.offset + at && (hasContent(row) || row.whole));
    return { meta, rows, isComplete: isComplete && !delivered.some(lacksFiles) };
  }

  /** Reads the last `limit` delivered rows from `first` to `last`, both inclusive. */
  async page(first: number, last: number, limit: number, meta: Meta): Promise<Row[]> {
    const entries = await this.vault.read(keyOf(this.#prefix, first), keyOf(this.#prefix, last + 1), limit);
    return rowsOf(entries ?? []).filter((row) => !row.acked && belongsTo(row, meta));
  }

  /** Entries that save rows of a log that ends at `last`. Each one also deletes the row `KEPT` offsets earlier. */
  entries(rows: readonly Row[], last: number, { life, retainMs }: Meta): Entry[] {
    if (rows[0]) this.expiry.sweepLater(this.metaKey, rows[0].time, retainMs);
    const prefix = this.#prefix;
    return rows.flatMap((row): Entry[] => {
      if (row.offset <= last - KEPT) return [];
      const entry: Entry = [keyOf(prefix, row.offset), { ...row, life, ...(!hasContent(row) && { whole: true }) }];
      return row.offset > KEPT ? [entry, [keyOf(prefix, row.offset - KEPT), undefined]] : [entry];
    });
  }

  /** Removes the content that the saved redactions and erasures name, and that of the messages `ids`. */
  scrub(ids: Iterable<string> = []): void {
    const prefix = this.#prefix;
    if (this.#due?.prefix !== prefix) {
      const due = { prefix, ids: new Set<string>() };
      this.#due = due;
      const begin = () => {
        if (this.#due === due) this.#due = undefined;
      };
      const select = (entries: readonly Entry[]) => {
        const rows = rowsOf(entries);
        const all = new Set([...redactedIds(rows), ...due.ids]);
        return rows.filter((row) => scrub(row, all) !== row).map((row): Entry => [keyOf(prefix, row.offset), scrub(row, all)]);
      };
      void this.#rewrite(select, begin);
      // The outbox may have held the content, even if no row does.
      this.vault.compact();
    }
    for (const id of ids) this.#due.ids.add(id);
  }

  /** Deletes the rows before an offset. */
  forget(before = Number.MAX_SAFE_INTEGER): Promise<void> {
    const start = keyOf(this.#prefix, 0);
    const end = keyOf(this.#prefix, before);
    this.#deleting = this.#rewrite((entries) => entries.filter(([key]) => key >= start && key < end).map(([key]) => [key, undefined]));
    return this.#deleting;
  }

  /** Gives the rows that `former` shares with its continuation to that life, and deletes its other rows. Returns the meta to save. */
  restore(former: Meta, { current, from = 1 }: Continuation): Meta {
    const { life } = current;
    const prefix = this.#prefix;
    const move = (row: Row): Entry => [
      keyOf(prefix, row.offset),
      row.offset < from && belongsTo(row, former) ? { ...row, life } : undefined,
    ];
    const formerRows = (entries: readonly Entry[]) => rowsOf(entries).filter((row) => row.life !== life);
    this.#deleting = this.#rewrite((entries) => formerRows(entries).map(move));
    return { ...former, life, current, isReplaced: true, read: Math.min(former.read, from - 1), implied: undefined };
  }

  /** Deletes everything, except for the fact that the room has existed. */
  async end(isOpen = false): Promise<void> {
    await Promise.all([this.vault.write([[this.metaKey, { ...ENDED, isOpen, user: this.account.writer }]]), this.forget()]);
  }

  /** Deletes everything. */
  async erase(): Promise<void> {
    await Promise.all([this.vault.write([[this.metaKey, undefined]]), this.forget()]);
  }

  /** Returns `undefined` unless a saved message has this thumbnail. */
  async thumbnail(id: string): Promise<{ readonly saved: Thumbnail | undefined } | undefined> {
    if (this.account.user === undefined) return undefined;
    this.#reading ??= this.vault.list(this.#prefix).finally(() => (this.#reading = undefined));
    const entries = (await this.#reading) ?? [];
    const key = thumbnailKey(this.#prefix, id);
    if (!ownersOf(this.#prefix, rowsOf(entries)).has(key)) return undefined;
    return { saved: entries.find(([other]) => other === key)?.[1] as Thumbnail | undefined };
  }

  /** Saves a thumbnail, if its message is still saved. */
  keepThumbnail(id: string, thumbnail: Thumbnail): void {
    const prefix = this.#prefix;
    const isDue = this.#shown.size > 0;
    this.#shown.set(thumbnailKey(prefix, id), thumbnail);
    if (isDue) return;
    void this.vault.rewrite((entries) => {
      const changes = retainThumbnails(prefix, entries, rowsOf(entries), this.#shown);
      this.#shown.clear();
      return changes;
    }, prefix);
  }

  /** Changes rows, and deletes the thumbnails that no row names afterwards. */
  async #rewrite(select: (entries: readonly Entry[]) => Entry[], begin?: () => void): Promise<void> {
    const prefix = this.#prefix;
    const withThumbnails = (entries: readonly Entry[]): Entry[] => {
      const changes = select(entries);
      const rows = rowsOf([...new Map([...entries, ...changes])]);
      return [...changes, ...retainThumbnails(prefix, entries, rows)];
    };
    await this.vault.rewrite(withThumbnails, prefix, begin);
  }

  get #prefix(): string {
    return rowsPrefix(this.metaKey);
  }
}

function belongsTo(row: Row, meta: Meta | undefined): boolean {
  if (row.life !== undefined) return row.life === meta?.life;
  return meta?.life !== undefined && !meta.isReplaced;
}

/** Padded offsets sort like numbers. */
function keyOf(prefix: string, offset: number): string {
  return prefix + String(offset).padStart(16, "0");
}

function hasContent({ data, data_b64 }: Row): boolean {
  return data !== undefined || data_b64 !== undefined;
}

/** Skips damaged entries: the server has the originals. */
function rowsOf(entries: readonly Entry[]): Row[] {
  return entries.map(([, row]) => row as Row).filter((row) => Number.isInteger(row?.offset));
}
