import { type Update, updateOf } from "./atomic.js";
import { RoomkeeperError } from "../types/errors.js";
import { writeTo } from "./blobs.js";
import { background, within } from "../base/time.js";
import type { Entry, Storage } from "../types/storage.js";

/** Prefix of cached messages. They are deleted first when the disk is full, and not kept in memory when it fails. */
const CACHE = "m/";
/** Cached messages are written together after this time: each write waits for the disk. */
const CACHE_MS = 250;
/** Time limit for the disk: browsers leave requests to IndexedDB without an answer, for example after the device woke up. */
const ANSWER_MS = 3_000;
/** The limit during a wipe, which reads and deletes the whole cache. */
const WIPE_MS = 20_000;
/** The end of the limit has its own timer: when a paused page continues, its timers may fire before it gets the waiting answers. */
const GRACE_MS = 250;
/** Delay before the next attempt while the disk fails. */
export const RETRY_MS = 5_000;
/** A storage is compacted at most this often: that may rewrite all of it. */
const COMPACT_MS = 1_000;
/** Writing this finds out whether the disk works. */
const PROBE: Entry = ["probe", undefined];
/** If more entries are unsaved while the disk fails, deletions are forgotten: the server recognizes messages that are sent again. */
export const UNSAVED_MAX = 10_000;

/** Keeps other tabs from writing between a read and a write. */
interface Mutex {
  inMutex: (task: () => Promise<void>) => Promise<void>;
}

export interface VaultHost {
  /** `isDurable` or `problem` has changed. */
  changed: () => void;
  /** The disk works again. */
  recovered: () => void;
  /** The browser has deleted the data. Returns entries to write again. */
  lost: () => readonly Entry[];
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
  isLate = false;
  /** While set, requests get `WIPE_MS`, even behind a late one: the wipe of another tab may keep the disk busy. */
  #isWiping = false;
  /** Whether a read has ever succeeded. */
  #hasAnswered = false;
  #isClosed = false;
  /** The last call of `rewrite`. */
  #rewriting = Promise.resolve(true);
  #compactTimer: ReturnType<typeof setTimeout> | undefined;
  #cacheTimer: ReturnType<typeof setTimeout> | undefined;
  #retryTimer: ReturnType<typeof setTimeout> | undefined;
  #readTimer: ReturnType<typeof setTimeout> | undefined;

  constructor(
    readonly storage: Storage,
    private readonly host: VaultHost,
  ) {
    storage.onLoss?.(() => {
      this.#fail(new Error("the browser has closed or deleted the database"));
      void this.write([PROBE, ...host.lost()]);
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
      const entries = await this.inTime(async () =>
        (await this.storage.read(from, to, limit)).map(([key, value]): Entry => [String(key), value]),
      );
      this.#hasAnswered ||= entries !== undefined;
      return entries;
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
    await this.inTime(() => saved);
  }

  /** Runs an {@link Update} after the earlier writes. Unlike `write`, it has no time limit, and rejects if the disk fails. */
  update(prefixes: readonly string[], decide: Parameters<Update>[1], tabs: Mutex): Promise<void> {
    const { storage } = this;
    const attempt = async (isFirst: boolean) => {
      let cached: Entry[] = [];
      const withCached = (found: readonly Entry[]) => {
        const entries = decide(found);
        // A message that leaves the outbox enters the cache in the same transaction.
        cached = isFirst && entries.length > 0 && !this.#failure ? [...this.#unsaved] : [];
        return [...cached, ...entries];
      };
      const readAndWrite = async () => {
        const found = await Promise.all(prefixes.map((prefix) => storage.read(prefix, `${prefix}\uffff`)));
        const entries = withCached(found.flat());
        if (entries.length > 0) await writeTo(storage, entries);
      };
      const update = prefixes.length > 0 && updateOf(storage);
      await (update ? update(prefixes, withCached) : tabs.inMutex(readAndWrite));
      this.#markSaved(cached);
    };
    const updated = this.#last.then(() => this.#withSpace(attempt));
    this.#last = updated.catch(() => {
      // The caller gets the error.
    });
    return updated;
  }

  /** Writes entries without waiting for the earlier writes. Rejects if the disk fails. */
  writeNow(entries: readonly Entry[]): Promise<void> {
    return writeTo(this.storage, entries);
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
    await this.inTime(() => saved);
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
   * Calls run one at a time; `begin` is called before this one reads. Resolves with false if the disk may still have the former values.
   */
  rewrite(select: (all: readonly Entry[]) => readonly Entry[], prefix = "", begin?: () => void): Promise<boolean> {
    return (this.#rewriting = this.#rewriting.then(async () => {
      begin?.();
      if (this.#isClosed) return false;
      const found = await this.list(prefix);
      const changes = select(found ?? this.unsaved(prefix));
      await this.write(changes);
      if (changes.length > 0) this.compact();
      return found !== undefined && (changes.length === 0 || !this.#failure);
    }));
  }

  /**
   * Like `rewrite` for all entries, also after `close`. Rejects if the disk may still have the former values.
   * @param knowsUsers whether `select` can tell whose entry it is
   * @param wipeRest deletes what the device keeps outside this storage, within the same time
   */
  async wipe(select: (all: readonly Entry[]) => readonly Entry[], knowsUsers: boolean, wipeRest: () => Promise<void>): Promise<void> {
    const wasClosed = this.#isClosed;
    this.#isClosed = false;
    let cause: unknown;
    const rest = () => this.inTime(() => wipeRest().then(() => true)).catch((error: unknown) => void (cause = error));
    const rewrite = () => Promise.all([this.rewrite(select), rest()]);
    const isDone = (await (knowsUsers ? this.forWipe(rewrite) : rewrite())).every(Boolean);
    // A browser that blocks site data refuses every read, and its users must still be able to sign out.
    const isBlocked = !this.#hasAnswered && !this.isLate;
    if (wasClosed) await this.close();
    if ((isDone && knowsUsers) || isBlocked) return;
    throw new RoomkeeperError("client_storage", "the data on this device could not be deleted", true, { cause: cause ?? this.problem });
  }

  /** Runs a step of a wipe, whose requests get more time. */
  forWipe<T>(step: () => Promise<T>): Promise<T> {
    this.#isWiping = true;
    return step().finally(() => (this.#isWiping = false));
  }

  /** Has the storage remove replaced and deleted values from its medium, soon. */
  compact(): void {
    if (this.storage.compact && !this.#isClosed) this.#compactTimer ??= setTimeout(() => void this.#compact(), COMPACT_MS);
  }

  async #compact(): Promise<void> {
    clearTimeout(this.#compactTimer);
    this.#compactTimer = undefined;
    await this.flush();
    if (!this.#isClosed) await this.inTime(async () => this.storage.compact?.()).catch((error: unknown) => this.#fail(error));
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
    try {
      await this.#withSpace(() => writeTo(this.storage, all)).finally(() => (this.isLate = false));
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

  /** If the disk is full, deletes the cached messages and writes again. */
  async #withSpace(write: (isFirst: boolean) => Promise<void>): Promise<void> {
    try {
      await write(true);
    } catch (error) {
      if (!isFull(error)) throw error;
      const cached = await this.storage.read(CACHE, `${CACHE}\uffff`);
      await this.storage.write(cached.map(([key]) => [key, undefined]));
      await write(false);
    }
  }

  #markSaved(entries: readonly Entry[]): void {
    // Some may have changed meanwhile.
    for (const [key, value] of entries) if (this.#unsaved.get(key) === value) this.#unsaved.delete(key);
  }

  /** Waits for an answer of the disk: at most `ANSWER_MS`, and not at all while an earlier one is late, except in a wipe. */
  async inTime<T>(ask: () => Promise<T>): Promise<T | undefined> {
    const isPatient = this.#isWiping;
    if (this.isLate && !isPatient) return undefined;
    const answer = ask();
    const ms = isPatient ? WIPE_MS : ANSWER_MS;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const late = new Promise<undefined>((resolve) => {
      const giveUp = () => {
        this.isLate = true;
        if (isPatient) this.#isWiping = false;
        this.#fail(new Error(`no answer within ${ms} ms`));
        const answered = () => {
          this.isLate = false;
          void this.write([PROBE]);
        };
        answer.then(answered, answered);
        resolve(undefined);
      };
      timer = setTimeout(() => (timer = setTimeout(giveUp, GRACE_MS)), ms - GRACE_MS);
    });
    return Promise.race([answer, late]).finally(() => clearTimeout(timer));
  }

  #fail(cause: unknown): void {
    this.#failure = storageError(cause, this.isLate);
    this.host.changed();
    clearTimeout(this.#retryTimer);
    if (!this.#isClosed) this.#retryTimer = setTimeout(() => void this.write([PROBE]), RETRY_MS);
  }
}

export function storageError(cause: unknown, isLate = false): RoomkeeperError {
  const code = isFull(cause) ? "client_storage_full" : "client_storage";
  const what = isFull(cause) ? "is full" : isLate ? "does not answer" : "cannot be used";
  return new RoomkeeperError(code, `the device's storage ${what}: unsent messages may be lost`, true, { cause });
}

function present(entries: ReadonlyMap<string, unknown>, prefix: string, end = `${prefix}\uffff`): Entry[] {
  return [...entries].filter(([key, value]) => key.startsWith(prefix) && key < end && value !== undefined);
}

function isFull(error: unknown): boolean {
  const { name, code } = (error ?? {}) as { name?: string; code?: string };
  return name === "QuotaExceededError" || code === "ENOSPC" || code === "EDQUOT";
}
