import { RoomkeeperError } from "./errors.js";
import { writeTo } from "./files/bytes.js";
import { withoutNewFiles } from "./group.js";
import { background, within } from "./time.js";
import type { Entry, Storage } from "./types.js";

/** Prefix of cached messages. They are deleted first when the disk is full, and not kept in memory when it fails. */
const CACHE = "m/";
/** Cached messages are written together after this time: each write waits for the disk. */
const CACHE_MS = 250;
/** Time limit for the disk: browsers leave requests to IndexedDB without an answer, for example after the device woke up. */
const ANSWER_MS = 3_000;
/** Delay before the next attempt while the disk fails. */
const RETRY_MS = 5_000;
/** A storage is compacted at most this often: that may rewrite all of it. */
const COMPACT_MS = 1_000;
/** Writing this finds out whether the disk works. */
const PROBE: Entry = ["probe", undefined];
/** If more entries are unsaved while the disk fails, deletions are forgotten: the server recognizes messages that are sent again. */
const UNSAVED_MAX = 10_000;

export interface VaultHost {
  /** `isDurable` or `problem` has changed. */
  changed: () => void;
  /** The disk works again. */
  recovered: () => void;
  /** Everything in memory that has to be on disk, to write it again after the browser has deleted it. */
  kept: () => readonly Entry[];
}

/**
 * The client's storage, with a fallback: while the disk fails or does not answer, entries are kept in memory, and written as soon as it works.
 */
export class Vault {
  #failure: RoomkeeperError | undefined;
  #damage: RoomkeeperError | undefined;
  /** Entries that are not on disk yet, as they are now. */
  readonly #unsaved = new Map<string, unknown>();
  /** The last write, and the one that has not begun: it takes everything that is unsaved by then. */
  #last = Promise.resolve();
  #next: Promise<void> | undefined;
  /** A request was not answered in time, and still is not. */
  #isLate = false;
  #isClosed = false;
  /** The last call of `rewrite`. */
  #rewriting = Promise.resolve();
  #compactTimer: ReturnType<typeof setTimeout> | undefined;
  #cacheTimer: ReturnType<typeof setTimeout> | undefined;
  #retryTimer: ReturnType<typeof setTimeout> | undefined;
  #readTimer: ReturnType<typeof setTimeout> | undefined;

  constructor(
    private readonly storage: Storage,
    private readonly host: VaultHost,
  ) {
    storage.onLoss?.(() => {
      this.#fail(new Error("the browser has closed or deleted the database"));
      void this.write([PROBE, ...host.kept()]);
    });
  }

  /** Whether the last write would survive the page or process. */
  get isDurable(): boolean {
    return this.storage.durable && !this.#failure;
  }

  /** What to tell the user about the storage. */
  get problem(): RoomkeeperError | undefined {
    return this.#failure ?? this.#damage;
  }

  /** Returns the entries whose key begins with `prefix` and is below `end`, with the changes that are not on disk yet; `undefined` as {@link read}. */
  async list(prefix: string, end = `${prefix}\uffff`): Promise<readonly Entry[] | undefined> {
    // A write may end while the disk is read.
    const before = [...this.#unsaved];
    const entries = await this.read(prefix, end);
    return entries && present(new Map([...entries, ...before, ...this.#unsaved]), prefix, end);
  }

  /** Like `list`, for only the entries that are not on disk yet. */
  unsaved(prefix: string): readonly Entry[] {
    return present(this.#unsaved, prefix);
  }

  /** Returns entries as `Storage.read` does; `undefined` if the disk fails or does not answer in time. */
  async read(from: string, to: string, limit?: number): Promise<readonly Entry[] | undefined> {
    try {
      // Also throws if the storage returns something other than entries.
      return await this.#inTime(async () => (await this.storage.read(from, to, limit)).map(([key, value]): Entry => [String(key), value]));
    } catch (cause) {
      const unreadable = new RoomkeeperError("client_storage", "what is stored on this device cannot be read", true, { cause });
      this.#damage = unreadable;
      this.host.changed();
      void this.write([PROBE]);
      clearTimeout(this.#readTimer);
      if (!this.#isClosed) this.#readTimer = background(() => this.#readAgain(unreadable), RETRY_MS);
      return undefined;
    }
  }

  /** Resolves when the entries are on disk, or kept in memory because it fails or does not answer in time. */
  async write(entries: readonly Entry[]): Promise<void> {
    if (entries.length === 0) return;
    this.#add(entries);
    const saved = this.#save();
    await this.#inTime(() => saved);
  }

  /** Whether the disk fails, and lacks the last value of this key. A deletion is no value. */
  lacks(key: string): boolean {
    return !!this.#failure && this.#unsaved.get(key) !== undefined;
  }

  /** Gives up writing these entries, if they are not on disk yet. It deletes them, because their write may have begun. */
  cancel(keys: readonly string[]): void {
    void this.write(keys.filter((key) => this.#unsaved.has(key)).map((key) => [key, undefined]));
  }

  /** Writes entries soon. They are copies of what the server has, so a crash may lose them. */
  cache(entries: readonly Entry[]): void {
    this.#add(entries);
    this.#cacheTimer ??= setTimeout(() => void this.flush(), CACHE_MS);
  }

  /** Writes cached entries now, and waits for all writes. */
  async flush(): Promise<void> {
    clearTimeout(this.#cacheTimer);
    this.#cacheTimer = undefined;
    const saved = this.#save();
    await this.#inTime(() => saved);
  }

  async close(): Promise<void> {
    await this.#rewriting;
    await this.flush();
    if (this.#compactTimer !== undefined) await this.#compact();
    this.#isClosed = true;
    clearTimeout(this.#retryTimer);
    clearTimeout(this.#readTimer);
    // `flush` does not wait for a late disk. Its write is still queued, and needs the storage open, however long the caller waits.
    const closed = this.#last.then(() => this.storage.close());
    await within(closed, ANSWER_MS);
  }

  /**
   * Writes the changes that `select` returns for the entries whose key begins with `prefix`, and removes the former values from the medium.
   * Calls run one at a time; `begin` is called before this one reads.
   */
  rewrite(select: (all: readonly Entry[]) => readonly Entry[], prefix = "", begin?: () => void): Promise<void> {
    return (this.#rewriting = this.#rewriting.then(async () => {
      begin?.();
      if (this.#isClosed) return;
      const changes = select((await this.list(prefix)) ?? this.unsaved(prefix));
      await this.write(changes);
      if (changes.length > 0) this.compact();
    }));
  }

  /** Has the storage remove replaced and deleted values from its medium, soon. */
  compact(): void {
    if (this.storage.compact && !this.#isClosed) this.#compactTimer ??= setTimeout(() => void this.#compact(), COMPACT_MS);
  }

  async #compact(): Promise<void> {
    clearTimeout(this.#compactTimer);
    this.#compactTimer = undefined;
    await this.flush();
    if (!this.#isClosed) await this.#inTime(async () => this.storage.compact?.()).catch((error: unknown) => this.#fail(error));
  }

  /** Moves an entry that cannot be read out of the way. */
  async setAside([key, value]: Entry): Promise<void> {
    await this.write([
      [`damaged/${key}`, value],
      [key, undefined],
    ]);
    this.#damage = new RoomkeeperError("client_storage_damaged", "a stored message was damaged and has been set aside", false);
    this.host.changed();
  }

  /** Has the client repeat its reads. The error returns if they fail again. */
  #readAgain(error: RoomkeeperError): void {
    if (this.#damage === error) this.#damage = undefined;
    this.host.changed();
    this.host.recovered();
  }

  #add(entries: readonly Entry[]): void {
    for (const [key, value] of entries) this.#unsaved.set(key, value);
    if (!this.#failure || this.#unsaved.size <= UNSAVED_MAX) return;
    for (const [key, value] of this.#unsaved) if (value === undefined || key.startsWith(CACHE)) this.#unsaved.delete(key);
  }

  /** One write at a time, so that an older value never replaces a newer one. */
  #save(): Promise<void> {
    if (this.#isClosed) return this.#last;
    return (this.#next ??= this.#last =
      this.#last.then(() => {
        this.#next = undefined;
        return this.#trySave();
      }));
  }

  async #trySave(): Promise<void> {
    const all = [...this.#unsaved];
    if (all.length === 0) return;
    const write = writeTo(this.storage, all).catch(async (error: unknown) => {
      if (!isFull(error)) throw error;
      const cached = await this.storage.read(CACHE, `${CACHE}\uffff`);
      await this.storage.write(cached.map(([key]) => [key, undefined]));
      await writeTo(this.storage, all);
    });
    try {
      await write.catch((error: unknown) => this.#saveWithoutFiles(all, error)).finally(() => (this.#isLate = false));
    } catch (error) {
      for (const [key] of all) if (key.startsWith(CACHE)) this.#unsaved.delete(key);
      return this.#fail(error);
    }
    this.#markSaved(all);
    if (!this.#failure) return;
    this.#failure = this.#damage = undefined;
    this.host.changed();
    if (!this.#isClosed) this.host.recovered();
  }

  /** A file that the disk refuses must not keep other messages off it. It stays unsaved, so this always rejects. */
  async #saveWithoutFiles(all: readonly Entry[], error: unknown): Promise<never> {
    const others = withoutNewFiles(all);
    if (others.length < all.length) {
      await this.storage.write(others);
      this.#markSaved(others);
    }
    throw error;
  }

  #markSaved(entries: readonly Entry[]): void {
    // Some may have changed meanwhile.
    for (const [key, value] of entries) if (this.#unsaved.get(key) === value) this.#unsaved.delete(key);
  }

  /** Waits for an answer of the disk: at most `ANSWER_MS`, and not at all while an earlier one is late. */
  async #inTime<T>(ask: () => Promise<T>): Promise<T | undefined> {
    if (this.#isLate) return undefined;
    const answer = ask();
    let timer: ReturnType<typeof setTimeout> | undefined;
    const late = new Promise<undefined>((resolve) => {
      timer = setTimeout(() => {
        this.#isLate = true;
        this.#fail(new Error(`no answer within ${ANSWER_MS} ms`));
        const answered = () => {
          this.#isLate = false;
          void this.write([PROBE]);
        };
        answer.then(answered, answered);
        resolve(undefined);
      }, ANSWER_MS);
    });
    return Promise.race([answer, late]).finally(() => clearTimeout(timer));
  }

  #fail(cause: unknown): void {
    const code = isFull(cause) ? "client_storage_full" : "client_storage";
    const what = isFull(cause) ? "is full" : this.#isLate ? "does not answer" : "cannot be used";
    const message = `the device's storage ${what}: unsent messages are lost when the page closes`;
    this.#failure = new RoomkeeperError(code, message, true, { cause });
    this.host.changed();
    clearTimeout(this.#retryTimer);
    if (!this.#isClosed) this.#retryTimer = setTimeout(() => void this.write([PROBE]), RETRY_MS);
  }
}

function present(entries: ReadonlyMap<string, unknown>, prefix: string, end = `${prefix}\uffff`): Entry[] {
  return [...entries].filter(([key, value]) => key.startsWith(prefix) && key < end && value !== undefined);
}

function isFull(error: unknown): boolean {
  const { name, code } = (error ?? {}) as { name?: string; code?: string };
  return name === "QuotaExceededError" || code === "ENOSPC" || code === "EDQUOT";
}
