/** Sends a room's read position to the server. Marks that follow each other closely become one commit. */

import { background, MARK_PAUSE_MS_MIN } from "../base/time.js";
import type { RoomkeeperError } from "../types/errors.js";
import { READER } from "../wire/protocol.js";
import type { RoomCopy } from "./copy.js";
import type { RoomHost } from "./host.js";

/** The pause after a commit grows with the room, so that up to 1,500 members commit 50 times a second together. */
const MEMBER_MS = 20;
const PAUSE_MS_MAX = 30_000;

export class ReadMarks<T> {
  /** The room's size, as last reported. */
  members = 0;
  /** How many clients have the room open, by its summary. Unlike `members`, this needs no presence. */
  readers = 0;
  /** Whether the server lacks the read position, and no commit is carrying it. */
  #isDue = false;
  #pause: ReturnType<typeof setTimeout> | undefined;
  #sent: Promise<unknown> | undefined;
  readonly #room: string;
  readonly #copy: RoomCopy<T>;
  readonly #host: RoomHost;

  constructor(room: string, copy: RoomCopy<T>, host: RoomHost) {
    this.#room = room;
    this.#copy = copy;
    this.#host = host;
  }

  /** The pause after a commit. */
  get pauseMs(): number {
    return Math.min(Math.max(this.members * MEMBER_MS, this.readers * MEMBER_MS, MARK_PAUSE_MS_MIN), PAUSE_MS_MAX);
  }

  /** The read position is ahead of the server's: commits it now, or when the pause ends. */
  commit(): void {
    if (!this.#isDue) this.#host.hold(true);
    this.#isDue = true;
    if (this.#pause === undefined) this.flush({ isLazy: true });
  }

  /** Commits a waiting position, and resolves when the last commit is answered. */
  async settle(): Promise<void> {
    this.flush();
    await this.#sent;
  }

  /** Commits a waiting position now, if there is a connection. A lazy commit may wait at the server, to share a log entry. */
  flush({ isLazy } = { isLazy: false }): void {
    const copy = this.#copy;
    const { read: offset, life } = copy.meta;
    if (!this.#isDue || life === undefined || !this.#host.connection.isOnline) return;
    this.#isDue = false;
    this.#host.hold(false);
    clearTimeout(this.#pause);
    this.#pause = background(() => {
      this.#pause = undefined;
      this.flush({ isLazy: true });
    }, this.pauseMs);
    this.#sent = this.#host.connection.request("commit", { room: this.#room, life, consumer: READER, offset, lazy: isLazy }).then(
      () => {
        const { log, meta } = copy;
        if (life !== meta.life) return;
        // No summary follows a mark that leaves nothing unread.
        if (log.counted?.isExact && log.counted.next <= offset) log.counted = { unread: 0, next: offset + 1, isExact: true };
        if (meta.read === offset) copy.save({ isReadUnsent: undefined });
      },
      // After a refusal, the next join tries again.
      (error: RoomkeeperError) => error.retry && this.commit(),
    );
  }
}
