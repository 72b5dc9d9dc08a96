/**
 * Decides when a connection is silent. Only a reply shows that both directions work. Bytes that travel ahead of a heartbeat or of its
 * reply extend the wait.
 */

/** Heartbeat timeout after the device woke up or its network changed. */
export const PROBE_MS = 2_000;
const SILENCE_MS_MIN = 8_000;
const SILENCE_MS_MAX = 32_000;
/** Bytes that the slowest link carries in a millisecond. */
const SLOWEST = 8;
/** Bytes that the system takes from a socket before they are sent. */
const SYSTEM_BYTES = 256 * 1024;
/** A smaller backlog is no upload: a standard WebSocket counts every frame for a moment, even on a dead connection. */
const PROGRESS_BYTES_MIN = 8 * 1024;

/** The usual heartbeat timeout. It grows while nodes are slow, because a reconnect costs them a join for every room. */
export class SilenceLimit {
  ms = SILENCE_MS_MIN;
  #measuredMs = 0;

  /** The node may only have been slow, so the next one gets twice the time until it has answered a heartbeat. */
  exceeded(): void {
    this.ms = Math.min(2 * this.ms, SILENCE_MS_MAX);
  }

  measured(roundTripMs: number): void {
    this.#measuredMs = Math.min(Math.max(4 * roundTripMs, 0.9 * this.#measuredMs), SILENCE_MS_MAX);
    this.ms = Math.max(this.#measuredMs, SILENCE_MS_MIN);
  }
}

export interface WatchedSocket {
  /** Bytes that the system has not taken yet. */
  unsent: () => number;
  /** Bytes of the commands without a reply. */
  unanswered: () => number;
  silent: () => void;
}

/** The wait for a reply. Times are those of `performance.now()`, which a corrected clock does not change. */
interface Wait {
  due: number;
  /** Unsent bytes at the start. */
  readonly backlog: number;
  /** Bytes given to the socket since then. */
  appended: number;
  wasSuspended: boolean;
}

export class Watchdog {
  #wait: Wait | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(
    private readonly limit: SilenceLimit,
    private readonly socket: WatchedSocket,
  ) {}

  /** Call this before sending a heartbeat. An earlier deadline stays. */
  expectReply(withinMs: number): void {
    const sendingMs = Math.min(this.socket.unanswered(), SYSTEM_BYTES) / SLOWEST;
    const due = performance.now() + Math.max(withinMs, sendingMs);
    this.#wait ??= { due, backlog: this.socket.unsent(), appended: 0, wasSuspended: false };
    if (due > this.#wait.due) return;
    this.#wait.due = due;
    this.#schedule(this.#wait);
  }

  sent(bytes: number): void {
    if (this.#wait) this.#wait.appended += bytes;
  }

  /** The reply may be queued behind this push. */
  pushed(bytes: number): void {
    const wait = this.#wait;
    if (!wait) return;
    const extended = Math.min(wait.due + bytes / SLOWEST, performance.now() + this.limit.ms);
    wait.due = Math.max(wait.due, extended);
  }

  /** A reply has arrived, or the socket is closed. */
  stop(): void {
    clearTimeout(this.#timer);
    this.#wait = undefined;
  }

  #schedule(wait: Wait): void {
    const { due } = wait;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => (wait.due > due ? this.#schedule(wait) : this.#expire(wait)), Math.max(due - performance.now(), 0));
  }

  #expire(wait: Wait): void {
    const now = performance.now();
    const uploaded = Math.min(wait.backlog, wait.backlog + wait.appended - this.socket.unsent());
    if (uploaded >= PROGRESS_BYTES_MIN) {
      this.stop();
      this.expectReply(this.limit.ms);
    } else if (now - wait.due > PROBE_MS && !wait.wasSuspended) {
      // The page was suspended, so the reply may be waiting to be read. This counts once: all timers of a hidden tab are late.
      wait.wasSuspended = true;
      wait.due = now + PROBE_MS;
      this.#schedule(wait);
    } else this.socket.silent();
  }
}
