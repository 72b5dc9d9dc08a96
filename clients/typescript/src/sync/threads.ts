/** The user's read positions in threads. Those that the server lacks stay on the device until it has answered. */

import { background, MARK_PAUSE_MS_MIN } from "../base/time.js";
import type { Connection } from "../connection/connection.js";
import type { Account } from "../device/account.js";
import type { Vault } from "../storage/vault.js";
import type { RoomkeeperError } from "../types/errors.js";
import type { Target } from "../wire/protocol.js";

/** Beyond this number, the oldest mark is forgotten. */
const MARKS_MAX = 200;

/** The user has read the replies to the message `root` up to `offset`. */
export interface ThreadMark extends Target {
  readonly root: string;
  readonly offset: number;
}

export class ThreadMarks {
  /** By room and root, oldest first. Sent marks stay, to correct pages that were read before them. */
  readonly #marks = new Map<string, ThreadMark>();
  /** The marks that the server lacks, each with the commit that is carrying it. */
  readonly #unsent = new Map<ThreadMark, Promise<void> | undefined>();
  #loading: Promise<void> | undefined;
  #pause: ReturnType<typeof setTimeout> | undefined;
  #pauseMs = MARK_PAUSE_MS_MIN;

  constructor(
    private readonly connection: Connection,
    private readonly account: Account,
    private readonly vault: Vault,
  ) {}

  /** The marks of one life of a room. */
  of(room: string, life: string | undefined): ThreadMark[] {
    return [...this.#marks.values()].filter((mark) => mark.room === room && (mark.life ?? life) === life);
  }

  /** Commits a position now, or when the pause ends. It never moves back. */
  mark(mark: ThreadMark, pauseMs = MARK_PAUSE_MS_MIN): void {
    if (!this.#add(mark)) return;
    this.#pauseMs = pauseMs;
    this.#save(mark);
    if (this.#pause === undefined) this.flush();
  }

  /** Commits the marks of this client, and those that an earlier one has left. */
  resume(): void {
    void this.#loaded().then(() => this.flush());
  }

  /** Commits the waiting marks, and resolves when those of a room are answered. */
  async settle(room: string): Promise<void> {
    this.flush();
    await Promise.all([...this.#unsent].map(([mark, commit]) => mark.room === room && commit));
  }

  /** Commits the waiting marks now, if there is a connection. */
  flush(): void {
    if (!this.connection.isOnline) return;
    for (const [mark, commit] of this.#unsent) if (!commit) this.#unsent.set(mark, this.#commit(mark));
  }

  /** Forgets a room's marks below `end`, because a revocation or an erasure has removed the user's positions. */
  remove(room: string, end = Infinity): void {
    for (const [key, mark] of this.#marks) if (mark.room === room && mark.offset < end) this.#forget(key);
  }

  /** Forgets the marks in memory, for another user or after the token was revoked. */
  reset(): void {
    this.#marks.clear();
    this.#unsent.clear();
    this.#loading = undefined;
  }

  async #commit(mark: ThreadMark): Promise<void> {
    const { room, life, root, offset } = mark;
    this.#wait();
    const mayRetry = await this.connection.request("commit", { room, life, consumer: `thread:${root}`, offset }).then(
      () => false,
      (error: RoomkeeperError) => error.retry,
    );
    if (!this.#unsent.has(mark)) return;
    if (mayRetry) {
      this.#unsent.set(mark, undefined);
      this.#wait();
    } else {
      this.#unsent.delete(mark);
      this.#save(mark);
    }
  }

  #wait(): void {
    this.#pause ??= background(() => {
      this.#pause = undefined;
      this.flush();
    }, this.#pauseMs);
  }

  /** Returns whether the mark is ahead of the known one. */
  #add(mark: ThreadMark): boolean {
    const key = keyOf(mark);
    if (mark.offset <= (this.#marks.get(key)?.offset ?? 0)) return false;
    this.#forget(key);
    this.#marks.set(key, mark);
    this.#unsent.set(mark, undefined);
    if (this.#marks.size > MARKS_MAX) this.#forget(this.#marks.keys().next().value!);
    return true;
  }

  #forget(key: string): void {
    const mark = this.#marks.get(key);
    if (this.#unsent.delete(mark!)) this.#save(mark!);
    this.#marks.delete(key);
  }

  /** Keeps an unsent mark on the device, and deletes any other. Each has its own entry, so tabs cannot overwrite each other's. */
  #save(mark: ThreadMark): void {
    const loading = this.#loaded();
    void loading.then(() => {
      if (loading !== this.#loading || this.account.user === undefined) return;
      const known = this.#marks.get(keyOf(mark));
      const isUnsent = known?.offset === mark.offset && this.#unsent.has(known);
      this.vault.cache([[`${this.#prefix}${keyOf(mark)}/${mark.offset}`, isUnsent ? mark : undefined]]);
    });
  }

  get #prefix(): string {
    return `m/${this.account.keyOf("")}/threads/`;
  }

  #loaded(): Promise<void> {
    const loading: Promise<void> =
      this.#loading ??
      this.account.read().then(async (isRead) => {
        const entries = isRead && this.account.user !== undefined && (await this.vault.list(this.#prefix));
        if (!entries || loading !== this.#loading) return;
        for (const [, mark] of entries as [string, ThreadMark | null][]) if (mark?.offset && !this.#add(mark)) this.#save(mark);
      });
    this.#loading = loading;
    return loading;
  }
}

function keyOf({ room, life, root }: ThreadMark): string {
  return `${room}/${life}/${root}`;
}
