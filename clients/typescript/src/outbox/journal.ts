/**
 * The operations that a page had not committed when it unloaded. The next tab that reads the disk replays them.
 *
 * A page cannot know whether its last transaction will commit. So a transaction that adds groups also writes a checkpoint: the id up to
 * which the page's operations are on disk. A replay skips those, and thus never revives a message that was sent or discarded since.
 */

import { uuid } from "../base/uuid.js";
import type { Entry } from "../types/storage.js";
import { type Group, isGroup } from "./group.js";
import type { LocalArea } from "./local.js";

/** Prefix of the checkpoints, and of the records that `localStorage` has not taken. */
export const JOURNAL = "journal/";
const CHECKPOINTS = `${JOURNAL}checkpoints`;
/** The last writing pages keep their checkpoint. Each of them has removed the committed records of the earlier ones. */
const PAGES_MAX = 64;
/** For all records in `localStorage`: about a fifth of its quota, which the application needs too. */
const CHARACTERS_MAX = 1_000_000;

/** A page's operations have ascending ids. A new group's operation has the id of that group. */
export type Operation = { readonly id: string } & ({ readonly group: Group } | { readonly discard: string });
type Logged = Operation & { readonly page: string };
/** By page, the last writer last. */
export type Checkpoints = ReadonlyMap<string, string>;

export class Journal {
  readonly #page = uuid();
  #checkpoints: Checkpoints = new Map();
  /** By id: the page of each uncommitted operation that this tab has logged or replayed. */
  readonly #open = new Map<string, string>();
  /** The keys of the records on disk. */
  #keys: readonly string[] = [];
  #lastKey = "";

  /** @param local missing if content must stay out of `localStorage`: an application's own storage may encrypt it */
  constructor(readonly local: LocalArea | undefined) {}

  get needsCommit(): boolean {
    return this.#open.size + this.#keys.length > 0;
  }

  /** Whether another tab may replay this operation. */
  has(id: string): boolean {
    return this.#open.has(id);
  }

  /** Logs all uncommitted operations of this page as one record. Returns it for the disk if `localStorage` does not take it. */
  log(operations: readonly Operation[]): Entry[] {
    const { local } = this;
    const page = this.#page;
    const own = operations.filter(({ id }) => (this.#open.get(id) ?? page) === page && !this.#isCommitted(id, page));
    if (own.length === 0) return [];
    for (const { id } of own) this.#open.set(id, page);
    const record = own.map((operation): Logged => ({ ...operation, page }));
    // Another tab may be removing the previous record's key.
    const key = uuid();
    const others = local?.keys().flatMap((other) => (other === this.#lastKey ? [] : local.get(other)));
    if (!local || JSON.stringify([others, record]).length > CHARACTERS_MAX || !local.set(key, record)) return [[JOURNAL + key, record]];
    local.set(this.#lastKey, []);
    this.#lastKey = key;
    return [];
  }

  /** Takes what was read from disk. Returns the operations to replay, and the ids of the open ones that another tab has finished. */
  read(entries: readonly Entry[]): { fresh: Operation[]; finished: Set<string> } {
    const { local } = this;
    const records = new Map(entries.filter(([key]) => key.startsWith(JOURNAL)));
    this.#checkpoints = new Map(Object.entries(records.get(CHECKPOINTS) ?? {}));
    records.delete(CHECKPOINTS);
    this.#keys = [...records.keys()];
    this.remove(({ id, page }) => this.#isCommitted(id, page));
    const found = [...records.values(), ...(local?.keys().map((key) => local.get(key)) ?? [])].flat().filter(isLogged);
    const logged = new Map(found.map((operation) => [operation.id, operation]));
    const finished = this.#close((id, page) => this.#isCommitted(id, page) || (page !== this.#page && !logged.has(id)));
    const fresh = [...logged.values()].filter(({ id, page }) => page !== this.#page && !this.has(id) && !this.#isCommitted(id, page));
    fresh.sort((a, b) => (a.id < b.id ? -1 : 1));
    for (const { id, page } of fresh) this.#open.set(id, page);
    return { fresh, finished };
  }

  /** What a transaction has to write with the result of all operations that this tab knows. */
  checkpoint(): { checkpoints: Checkpoints; entries: Entry[] } {
    const all = new Map(this.#checkpoints);
    for (const [id, page] of [...this.#open, [uuid(), this.#page] as const]) {
      if (id <= (all.get(page) ?? "")) continue;
      all.delete(page);
      all.set(page, id);
    }
    const deletions = this.#keys.map((key): Entry => [key, undefined]);
    return { checkpoints: all, entries: [[CHECKPOINTS, Object.fromEntries([...all].slice(-PAGES_MAX))], ...deletions] };
  }

  committed(checkpoints: Checkpoints): void {
    this.#checkpoints = checkpoints;
    this.#keys = [];
    const closed = this.#close((id, page) => this.#isCommitted(id, page));
    if (closed.size > 0) this.remove(({ id }) => closed.has(id));
  }

  /** Removes operations from `localStorage`. */
  remove(isObsolete: (operation: Logged) => boolean): void {
    const { local } = this;
    if (!local) return;
    for (const key of local.keys()) {
      const record = local.get(key);
      const kept = record.filter((operation) => isLogged(operation) && !isObsolete(operation));
      if (kept.length === 0 || kept.length < record.length) local.set(key, kept);
    }
  }

  #close(isFinished: (id: string, page: string) => boolean): Set<string> {
    const ids = new Set<string>();
    for (const [id, page] of this.#open) if (isFinished(id, page)) ids.add(id);
    for (const id of ids) this.#open.delete(id);
    return ids;
  }

  #isCommitted(id: string, page: string): boolean {
    return id <= (this.#checkpoints.get(page) ?? "");
  }
}

function isLogged(value: unknown): value is Logged {
  const { id, page, group, discard } = (value ?? {}) as Record<string, unknown>;
  return typeof id === "string" && typeof page === "string" && (group === undefined ? typeof discard === "string" : isGroup(group));
}
