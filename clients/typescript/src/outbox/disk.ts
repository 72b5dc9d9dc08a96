/**
 * Runs changes of the outbox as transactions of the storage. A tab shows three layers: its copy of the disk, the rows that the disk has
 * refused, and the expected result of the changes that wait for their transaction.
 */
import type { RoomkeeperError } from "../errors.js";
import type { UnsentBytes } from "../files/bytes.js";
import { FILE_OUTBOX, type Group, isGroup, keyOf, OUTBOX } from "../group.js";
import type { Tabs } from "../tabs.js";
import { pause } from "../time.js";
import type { Entry } from "../types.js";
import { uuid } from "../uuid.js";
import { RETRY_MS, storageError, UNSAVED_MAX, type Vault } from "../vault.js";
import { type Row, Table } from "./table.js";
import { type Access, type Change, Transaction } from "./transaction.js";

/** Key of a value that each transaction replaces while the outbox is large. A tab that knows the value need not read the groups. */
const REVISION = "revision";
/** An outbox with more groups is large. */
const SMALL_MAX = 100;
const PREFIXES = [REVISION, OUTBOX, FILE_OUTBOX];
/** Delay of work that the sending tab will probably do first. It grows with the outbox, which that work has to read. */
const LAZY_MS = 1_000;
const LAZY_MS_PER_GROUP = 3;
/** The time that other tabs get to hear of an attempt which the disk has not recorded. */
const NOTICE_MS = 1_000;
/** How often a transaction begins before it decides in spite of a slow read. */
const TRIES_MAX = 3;
/** What to write, in the order of the tries. A file that does not fit must not keep text off the disk, and nothing may prevent a deletion. */
const SCOPES = ["all", "text", "deletions"] as const;
type Scope = (typeof SCOPES)[number];

export interface DiskHost {
  admit: Access["admit"];
  /** Resolves with whether `admit` knows the storage's users. */
  ready: () => Promise<boolean>;
  /** The groups of these rooms may have changed in `view`. */
  changed: (rooms: ReadonlySet<string>) => void;
  /** The transaction is final, on disk or in memory. */
  committed: (transaction: Transaction) => void;
  failed: (error: RoomkeeperError) => void;
  /** It is time to write and read the disk again. */
  retry: () => void;
}

/**
 * `user`: shown at once. `fact`: something that has happened elsewhere; it is shown at once, runs first, and is written lazily.
 * `attempt`: runs last, so that the user can take a message back until then, and is shown only when it is final.
 */
const KINDS = ["fact", "user", "attempt"] as const;
type Kind = (typeof KINDS)[number];

interface Pending {
  readonly kind: Kind;
  /** Runs the change, and returns the function that reports its result. */
  readonly run: Change<() => void>;
  /** The part of the change that adds a new group. */
  readonly append?: Change;
}

interface Outcome {
  readonly transaction: Transaction;
  readonly reports: ReadonlyMap<Pending, () => void>;
}

interface Write extends Outcome {
  readonly rows: readonly Row[];
  readonly entries: readonly Entry[];
  readonly revision: unknown;
}

export class Disk {
  readonly #saved = new Table();
  #unsaved = new Table(this.#saved);
  #pending: Pending[] = [];
  /** Only for reading. */
  view: Transaction;
  failure: RoomkeeperError | undefined;
  /** The number of changes that other tabs have announced, now and when the last successful read began. */
  #announced = 0;
  #announcedAtRead = 0;
  /** That number at the last change that may have taken back or replaced content. */
  #announcedAtErasure = 0;
  #isRead = false;
  #revision: unknown;
  /** The ids in a write that the disk has not answered in time. Other tabs may see these groups. */
  #inDoubt = new Set<string>();
  /** The changes that a transaction has passed to the storage. */
  readonly #submitted = new WeakSet<Pending>();
  /** Reads and commits run one at a time. */
  #last: Promise<unknown> = Promise.resolve();
  #nextRead: Promise<boolean> | undefined;
  #nextCommit: Promise<void> | undefined;
  #lazyTimer: ReturnType<typeof setTimeout> | undefined;
  #retryTimer: ReturnType<typeof setTimeout> | undefined;
  #isClosed = false;

  constructor(
    private readonly vault: Vault,
    private readonly tabs: Tabs,
    private readonly bytes: UnsentBytes,
    private readonly host: DiskHost,
  ) {
    this.view = this.#preview();
  }

  get isLarge(): boolean {
    return this.#saved.rows.size > SMALL_MAX;
  }

  get hasUnsaved(): boolean {
    return this.#unsaved.rows.size > 0;
  }

  get hasAllBytes(): boolean {
    return !this.view.withFiles().some(this.bytes.lackedBy(this.#saved));
  }

  /** Whether the disk has refused the group's content. */
  lacks({ id, messages }: Group): boolean {
    return this.#unsaved.rows.has(id) && this.#saved.get(id)?.messages !== messages;
  }

  markStale(keepsContent: boolean): void {
    this.#announced++;
    if (!keepsContent) this.#announcedAtErasure = this.#announced;
  }

  get #isStale(): boolean {
    return this.#announcedAtRead < this.#announced;
  }

  /** If other tabs can read the groups but not their attempt, tells them of it. Returns false if the copy may have outdated content. */
  async confirmAttempt(groups: readonly Group[], tried: number): Promise<boolean> {
    const ids = groups.map(({ id }) => id).filter((id) => this.#mayHave(id) && this.#saved.get(id)?.tried === undefined);
    if (ids.length === 0 || !this.tabs.isShared) return true;
    this.tabs.tell({ attempt: [ids, tried] });
    await pause(NOTICE_MS);
    return (await this.read()) || this.#announcedAtErasure <= this.#announcedAtRead;
  }

  /** Resolves with the result that the change had on disk, or in memory if the disk fails. Changes of one task share a transaction. */
  change<T>(change: Change<T>, kind: Kind = "user"): Promise<T> {
    if (kind !== "attempt") {
      change(this.view);
      this.host.changed(this.view.table.takeChangedRooms());
    }
    if (kind === "fact") this.commitLazily();
    else void this.commit();
    return new Promise((resolve) => {
      const run = (transaction: Transaction) => {
        const result = change(transaction);
        return () => resolve(result);
      };
      this.#pending.push({ kind, run });
    });
  }

  /** Like `change`, for a new group. A page that unloads may write only `append`, so loading the outbox has to repeat `amend`. */
  add(append: Change, amend: Change): void {
    const run = (transaction: Transaction) => {
      append(transaction);
      amend(transaction);
      return () => {};
    };
    run(this.view);
    this.host.changed(this.view.table.takeChangedRooms());
    void this.commit();
    this.#pending.push({ kind: "user", run, append });
  }

  /** Writes the new groups without a read, whose answer an unloading page would not get. No other tab knows them, so they replace nothing. */
  async saveBeforeUnload(): Promise<void> {
    const additions = new Set(this.#pending.filter((pending) => pending.append && !this.#submitted.has(pending)));
    if (additions.size === 0 || !this.tabs.isShared || !this.#isRead || this.hasUnsaved) return;
    // The page may return from the back/forward cache after another tab has sent or discarded them.
    this.#pending = this.#pending.filter((pending) => !additions.has(pending));
    const transaction = this.#begin(false, false);
    for (const { append } of additions) append?.(transaction);
    const rows = [...transaction.table.rows.values()];
    const groups = rows.map(({ group }): Entry => [keyOf(group), group]);
    const written = this.vault.writeNow([...groups, ...this.bytes.entries(rows, this.#saved, transaction.table), [REVISION, undefined]]);
    this.tabs.announce([], [], { hasNew: true });
    try {
      await written;
    } catch (cause) {
      this.#pending.unshift(...additions);
      this.host.failed(storageError(cause));
    }
    this.host.retry();
  }

  /** Updates the copy. Returns false if the disk fails. */
  read(): Promise<boolean> {
    this.#nextRead ??= this.#inTurn(async () => {
      this.#nextRead = undefined;
      // A storage may return values that it has failed to make durable.
      if (this.#isRead && !this.tabs.isShared && this.hasUnsaved) return true;
      if (this.#isClosed || !(await this.host.ready())) return false;
      // These reads are not atomic. If the revision is older than the groups, the next transaction only reads them again.
      const announced = this.#announced;
      const revision = await this.vault.list(REVISION);
      if (!revision) return false;
      if (!this.#isCurrent(revision)) {
        const [plain, withFiles] = await Promise.all([this.vault.list(OUTBOX), this.vault.list(FILE_OUTBOX)]);
        if (!plain || !withFiles) return false;
        this.#accept([...revision, ...plain, ...withFiles]);
      }
      this.#announcedAtRead = announced;
      return true;
    });
    return this.#nextRead;
  }

  /** Writes the waiting changes, and the rows that the disk has refused. */
  commit(): Promise<void> {
    this.#nextCommit ??= this.#inTurn(async () => {
      const isReady = await this.host.ready();
      this.#nextCommit = undefined;
      clearTimeout(this.#lazyTimer);
      this.#lazyTimer = undefined;
      if (this.#pending.length + this.#unsaved.rows.size === 0 && !this.failure && !this.#isStale) return;
      if (isReady && !this.#isClosed) await this.tabs.excludingReleases((isLocked) => this.#commit(isLocked));
      else this.#finishInMemory();
    });
    return this.#nextCommit;
  }

  commitLazily(): void {
    if (this.#isClosed) return;
    const ms = Math.max(LAZY_MS, LAZY_MS_PER_GROUP * this.#saved.rows.size);
    this.#lazyTimer ??= setTimeout(() => void this.commit(), ms);
  }

  /** The browser has deleted the database: writes the user's groups again. */
  restore(): void {
    const own = [...this.#saved.rows.values()].filter(({ group }) => this.host.admit(group));
    const rows = [...own, ...this.#unsaved.rows.values()];
    for (const group of this.#saved.all()) this.#saved.set({ group, isDeleted: true });
    this.#revision = undefined;
    this.#rebuild(rows);
    void this.commit();
  }

  async close(): Promise<void> {
    await this.commit();
    this.#isClosed = true;
    clearTimeout(this.#lazyTimer);
    clearTimeout(this.#retryTimer);
    if (!this.vault.isLate || !this.hasUnsaved) return;
    // The storage stays open until it has answered.
    const save = (found: readonly Entry[]) => {
      this.#accept(found);
      return this.#plan("all", false)?.entries ?? [];
    };
    this.vault.update(PREFIXES, save, this.tabs).catch((cause: unknown) => this.host.failed(storageError(cause)));
  }

  #inTurn<T>(task: () => Promise<T>): Promise<T> {
    const result = this.#last.then(task);
    this.#last = Promise.allSettled([result]);
    return result;
  }

  async #commit(isLocked: boolean): Promise<void> {
    for (const scope of SCOPES) {
      try {
        if (await this.#transact(scope, isLocked)) return;
      } catch (cause) {
        this.failure = storageError(cause);
        this.host.failed(this.failure);
        clearTimeout(this.#retryTimer);
        this.#retryTimer = setTimeout(this.host.retry, RETRY_MS);
      }
    }
    this.#finishInMemory();
  }

  /** Reads, runs the waiting changes and writes, in one transaction. Returns false if they still wait. */
  async #transact(scope: Scope, isLocked: boolean, tries = TRIES_MAX): Promise<boolean> {
    if (this.vault.isLate) return false;
    let prefixes = this.#revision === undefined ? PREFIXES : [REVISION];
    if (this.#isRead && !this.tabs.isShared) prefixes = [];
    let write: Write | undefined;
    let mustRepeat = false;
    /** Set when the time is up: the unsaved rows at that moment. */
    let atTimeout: Table | undefined;
    const began = Date.now();
    const announced = this.#announced;
    const decide = (found: readonly Entry[]) => {
      write = undefined;
      if (atTimeout) return [];
      if (prefixes === PREFIXES) this.#accept(found);
      else if (prefixes.length > 0 && !this.#isCurrent(found)) {
        this.#revision = undefined;
        mustRepeat = true;
        return [];
      }
      this.#announcedAtRead = announced;
      const planned = this.#plan(scope, isLocked);
      // The counterpart of `confirmAttempt`. A page that was paused has yet to hear of attempts, and it may be paused before it announces.
      if (this.tabs.isShared && planned?.transaction.erased.length) {
        mustRepeat = tries > 1 && Date.now() - began > NOTICE_MS / 2;
        if (mustRepeat) return [];
        this.tabs.announce([], []);
      }
      write = planned;
      for (const pending of write?.reports.keys() ?? []) this.#submitted.add(pending);
      return write?.entries ?? [];
    };
    const written = this.vault.update(prefixes, decide, this.tabs).then(() => {
      if (!write) return true;
      if (scope === "all") this.failure = undefined;
      if (atTimeout) this.#finishLate(write, atTimeout);
      else this.#finish(write, write);
      return true;
    });
    if (await this.vault.inTime(() => written)) {
      return mustRepeat ? this.#transact(scope, isLocked, tries - 1) : write !== undefined;
    }
    const inDoubt = new Set(write?.rows.map(({ group }) => group.id));
    this.#inDoubt = inDoubt;
    void Promise.allSettled([written]).then(() => inDoubt.clear());
    this.#finishInMemory();
    atTimeout = this.#unsaved;
    return true;
  }

  /** Runs the waiting changes on what a transaction has read. Returns `undefined` if their result does not fit the scope. */
  #plan(scope: Scope, isLocked: boolean): Write | undefined {
    const outcome = this.#run(this.#begin(true, isLocked), KINDS);
    const { table } = outcome.transaction;
    const hasNewBytes = this.bytes.lackedBy(this.#saved);
    const isInScope = ({ group, isDeleted }: Row): boolean => {
      if (scope === "all") return true;
      if (scope === "deletions") return isDeleted && table.rows.has(group.id);
      return isDeleted || !group.withFiles || (group.bytes ? !hasNewBytes(group) : this.#mayHave(group.id));
    };
    // A change of saved groups is written whole or not at all.
    const omitted = [...table.rows.values()].filter((row) => !isInScope(row));
    if (omitted.some(({ group }) => scope === "deletions" || this.#mayHave(group.id))) return undefined;
    const rows = [...new Map([...this.#unsaved.rows, ...table.rows]).values()].filter(isInScope);
    const entries = rows.map(({ group, isDeleted }): Entry => [keyOf(group), isDeleted ? undefined : group]);
    let revision = this.#revision;
    if (rows.length > 0) revision = this.isLarge && this.tabs.isShared ? uuid() : undefined;
    if (revision !== this.#revision) entries.push([REVISION, revision]);
    return { ...outcome, rows, revision, entries: [...entries, ...this.bytes.entries(rows, this.#saved, table)] };
  }

  /** @param isLocked this tab holds the sender's lock for the transaction */
  #begin(isOnDisk: boolean, isLocked: boolean): Transaction {
    return new Transaction(this.#unsaved, {
      admit: this.host.admit,
      isExclusive: ({ id }) => !this.tabs.isShared || (isOnDisk && (isLocked || this.tabs.isExclusive)) || !this.#mayHave(id),
      canDelete: ({ id }) => isOnDisk || !this.#mayHave(id),
    });
  }

  #run(transaction: Transaction, kinds: readonly Kind[]): Outcome {
    const ordered = kinds.flatMap((kind) => this.#pending.filter((pending) => pending.kind === kind));
    return { transaction, reports: new Map(ordered.map((pending) => [pending, pending.run(transaction)])) };
  }

  #preview(): Transaction {
    return this.#run(this.#begin(!this.failure && !this.vault.isLate, false), ["fact", "user"]).transaction;
  }

  #finishInMemory(): void {
    this.#finish(this.#run(this.#begin(false, false), KINDS));
  }

  #finish({ transaction, reports }: Outcome, write?: Write): void {
    const unsaved = new Map([...this.#unsaved.rows, ...transaction.table.rows]);
    for (const { group } of write?.rows ?? []) unsaved.delete(group.id);
    this.#pending = this.#pending.filter((pending) => !reports.has(pending));
    this.host.committed(transaction);
    if (write) this.#record(write);
    this.#rebuild([...unsaved.values()]);
    for (const report of reports.values()) report();
  }

  /** The changes of this write have run again in memory. Its rows replace that result, except where later changes have built on it. */
  #finishLate(write: Write, atTimeout: Table): void {
    const unsaved = new Map(this.#unsaved.rows);
    for (const { group, isDeleted } of write.rows) {
      if (isDeleted || unsaved.get(group.id) === atTimeout.rows.get(group.id)) unsaved.delete(group.id);
    }
    this.#record(write);
    this.#rebuild([...unsaved.values()]);
  }

  /** Applies a write to the copy, and has the other tabs read again. */
  #record({ rows, revision, transaction }: Write): void {
    if (rows.length === 0) return;
    const kept = rows.filter((row) => !row.isDeleted).map(({ group }) => group);
    const rewritten = kept.filter(({ id }) => this.#saved.get(id));
    const removed = rows.filter((row) => row.isDeleted).map(({ group }) => group.id);
    const hasSameMessages = ({ id, messages }: Group) => this.#saved.get(id)?.messages === messages;
    const keepsContent = transaction.erased.length === 0 && rewritten.every(hasSameMessages);
    this.bytes.sign(kept, this.#saved);
    for (const row of rows) this.#saved.set(row);
    this.#revision = revision;
    this.tabs.announce(rewritten, removed, { hasNew: kept.length > rewritten.length, keepsContent });
  }

  /** Whether the copy has the revision that was read. Tabs of earlier releases do not replace it. */
  #isCurrent([entry]: readonly Entry[]): boolean {
    return entry !== undefined && entry[1] === this.#revision && !this.tabs.hasRelease;
  }

  /** Replaces the copy. Where another tab has changed a group, its version replaces one that this tab could not write. */
  #accept(entries: readonly Entry[]): void {
    const found = new Map<string, Group>();
    this.#revision = undefined;
    for (const [key, value] of entries) {
      if (key === REVISION) this.#revision = value;
      else if (isGroup(value)) found.set(value.id, value);
      else if (!this.failure) void this.vault.setAside([key, value]);
    }
    const gone = this.#saved.all().filter(({ id }) => !found.has(id));
    const changed = [...found.values()].filter((group) => !isEqual(this.#saved.get(group.id), group));
    const unsaved = new Map(this.#unsaved.rows);
    for (const group of [...gone, ...changed]) {
      const isDeleted = !found.has(group.id);
      this.#saved.set({ group, isDeleted });
      const own = unsaved.get(group.id);
      const isAttempt = own?.group.tried !== undefined && group.tried === undefined && isEqual(own.group.messages, group.messages);
      if (isDeleted || !(own?.isDeleted || isAttempt)) unsaved.delete(group.id);
    }
    this.#isRead = true;
    if (gone.length + changed.length === 0) return;
    this.#rebuild([...unsaved.values()]);
  }

  #mayHave(id: string): boolean {
    return this.#saved.rows.has(id) || this.#inDoubt.has(id);
  }

  /** Builds the layers above the copy again. */
  #rebuild(unsaved: readonly Row[]): void {
    const former = [this.#unsaved, this.view.table];
    this.#unsaved = new Table(this.#saved);
    for (const row of unsaved) {
      // A failed write may have left the group in the storage, so its deletion is kept as long as the bound allows.
      if (!row.isDeleted || unsaved.length <= UNSAVED_MAX || this.#mayHave(row.group.id)) this.#unsaved.set(row);
    }
    this.view = this.#preview();
    const current = [this.#unsaved, this.view.table];
    this.bytes.retain(current.flatMap((table) => table.withFiles()));
    const rooms = this.#saved.takeChangedRooms();
    for (const table of [...former, ...current]) for (const { group } of table.rows.values()) rooms.add(group.room);
    this.host.changed(rooms);
  }
}

export function isEqual(known: unknown, found: unknown): boolean {
  return known !== undefined && (known === found || JSON.stringify(known) === JSON.stringify(found));
}
