/** This device's copy of a room, for the current user. */
import type { Account } from "./account.js";
import { type Row, redactedIds, scrub } from "./rows.js";
import type { Entry } from "./types.js";
import type { Vault } from "./vault.js";

/** Number of items that stay on the device per room, the newest ones. */
export const KEPT = 1_000;

/** Stored state of a room, apart from its items. */
export interface Meta {
  life?: string | undefined;
  user?: string | undefined;
  /** Offset of the last message marked as read. */
  read: number;
}

export interface Cached {
  readonly meta: Meta | undefined;
  /** Sorted by offset. */
  readonly rows: readonly Row[];
  /** False if the rows may lack an edit or a redaction: some are missing, or an older client stored them. */
  readonly isComplete: boolean;
}

export class RoomCache {
  /** Ids for the scrub that is waiting for the disk, and the rows it concerns. */
  #due: { readonly prefix: string; readonly ids: Set<string> } | undefined;

  constructor(
    private readonly name: string,
    private readonly account: Account,
    private readonly vault: Vault,
  ) {}

  get metaKey(): string {
    return `r/${this.account.keyOf(this.name)}`;
  }

  /** Reads the room, and finishes deletions that a crash has interrupted. Returns `undefined` if the disk fails. */
  async load(): Promise<Cached | undefined> {
    const prefix = this.#prefix;
    const metas = await this.vault.read(this.metaKey, `${this.metaKey}\0`);
    const entries = metas && (await this.vault.list(prefix));
    if (!metas || !entries) return undefined;
    const all = rowsOf(entries).sort((a, b) => a.offset - b.offset);
    const oldest = (all.findLast((row) => !row.acked)?.offset ?? 0) - KEPT;
    const ids = redactedIds(all);
    if (prefix === this.#prefix) {
      if (all[0] && all[0].offset <= oldest) void this.forget(oldest + 1);
      if (all.some((row) => scrub(row, ids) !== row)) this.scrub();
    }
    const rows = all.filter((row) => row.offset > oldest).map((row) => scrub(row, ids));
    const delivered = rows.filter((row) => !row.acked);
    const isComplete = delivered.every((row, at) => row.offset === delivered[0]!.offset + at && (hasContent(row) || row.whole));
    return { meta: metas[0]?.[1] as Meta | undefined, rows, isComplete };
  }

  /** Reads the last `limit` delivered rows from `first` to `last`, both inclusive. */
  async page(first: number, last: number, limit: number): Promise<Row[]> {
    const entries = await this.vault.read(keyOf(this.#prefix, first), keyOf(this.#prefix, last + 1), limit);
    return rowsOf(entries ?? []).filter((row) => !row.acked);
  }

  /** Entries that save rows of a log that ends at `last`. Each one also deletes the row `KEPT` offsets earlier. */
  entries(rows: readonly Row[], last: number): Entry[] {
    const prefix = this.#prefix;
    return rows.flatMap((row): Entry[] => {
      if (row.offset <= last - KEPT) return [];
      const entry: Entry = [keyOf(prefix, row.offset), hasContent(row) ? row : { ...row, whole: true }];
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
      void this.vault.rewrite(select, prefix, begin);
      // The outbox may have held the content, even if no row does.
      this.vault.compact();
    }
    for (const id of ids) this.#due.ids.add(id);
  }

  /** Deletes the rows before an offset. */
  forget(before = Number.MAX_SAFE_INTEGER): Promise<void> {
    const end = keyOf(this.#prefix, before);
    return this.vault.rewrite((entries) => entries.filter(([key]) => key < end).map(([key]) => [key, undefined]), this.#prefix);
  }

  /** Deletes everything. */
  async clear(): Promise<void> {
    await Promise.all([this.vault.write([[this.metaKey, undefined]]), this.forget()]);
  }

  /** Room names contain no slash. */
  get #prefix(): string {
    return `m/${this.account.keyOf(this.name)}/`;
  }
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
