/**
 * Paces the retries of a connection. A refused request first waits for its own backoff. If many rooms are refused, it then waits in a
 * queue, which releases one probe at growing intervals and two more requests for each retry that the server answers.
 */

import { atLeast, backoff, later } from "../base/time.js";
import { RoomkeeperError } from "../types/errors.js";
import { isUnknown } from "../wire/protocol.js";

/** Up to this many rooms retry independently: their refusals say little about the cluster. */
const INDEPENDENT_ROOMS_MAX = 4;
/** The shortest interval between probes doubles from the first to the second. */
const PROBE_MS = [100, 2_500] as const;
/** The pause before a list is repeated doubles from the first to the second. A list costs every shard a quorum. */
const LIST_MS = [1_000, 5_000] as const;
/** Probes may keep hitting rooms without an owner, so a request leaves that queue after this time. */
const OUTAGE_WAIT_MS = 25_000;
/** Above 1, recovery is exponential. With 2, it stalls while the server refuses more than half. */
const CREDIT_PER_ANSWER = 2;

export interface Request {
  readonly kind: "read" | "write" | "list";
  readonly room?: string;
  /** Whether the caller has lost interest. */
  readonly isOver?: () => boolean;
}

interface Waiter extends Request {
  /** Retries so far. */
  readonly tries: number;
  readonly resolve: () => void;
  /** Whether its own backoff has ended. */
  isDue: boolean;
  timer?: ReturnType<typeof setTimeout>;
}

/** The retries of one request. */
export class Retry {
  #tries = 0;
  #queue: RetryQueue | undefined;

  constructor(
    private readonly budget: RetryBudget,
    private readonly request: Request,
  ) {}

  /** Returns `attempt`. If it is a retry and gets a definite answer, other requests follow. */
  track<T>(attempt: Promise<T>): Promise<T> {
    const queue = this.#queue;
    attempt.then(
      () => queue?.answered(),
      (error: RoomkeeperError) => isUnknown(error) || error.retry || queue?.answered(),
    );
    return attempt;
  }

  /** Repeats an attempt as long as it fails with an error that may pass and that `mayRepeat` accepts. */
  async run<T>(attempt: () => Promise<T>, mayRepeat: (error: RoomkeeperError) => boolean): Promise<T> {
    for (;;) {
      try {
        return await this.track(attempt());
      } catch (error) {
        if (!(error instanceof RoomkeeperError && error.retry && mayRepeat(error))) throw error;
        await this.wait(error);
      }
    }
  }

  /** Resolves when the request may be repeated after this error, or the connection is lost. */
  wait(error: unknown): Promise<void> {
    const { code, retryAfterMs = 0 }: Partial<RoomkeeperError> = error instanceof RoomkeeperError ? error : {};
    const { kind } = this.request;
    const tries = this.#tries++;
    const ms = atLeast(retryAfterMs) + (kind === "list" ? growing(LIST_MS, tries) : backoff(tries));
    const isOutage = retryAfterMs === 0;
    // One retry is all that an ordinary failover needs, and an attempt without a connection costs the server nothing.
    const isFree = isOutage && (tries === 0 || code === "client_offline");
    const queue = this.budget.queue(kind === "write", isOutage);
    this.#queue = queue;
    return new Promise((resolve) => queue.add({ ...this.request, tries, resolve, isDue: false }, ms, isFree));
  }
}

/** A queue for each cause of refusals, so that neither a shard without an owner nor refused joins delay a rate-limited publish. */
export class RetryBudget {
  readonly #queues = new Map<string, RetryQueue>();

  /** @param isOutage the server has named no delay */
  queue(isWrite: boolean, isOutage: boolean): RetryQueue {
    const cause = `${isWrite} ${isOutage}`;
    if (!this.#queues.has(cause)) this.#queues.set(cause, new RetryQueue(isOutage));
    return this.#queues.get(cause)!;
  }

  /** Ends all waits. */
  reset(): void {
    for (const queue of this.#queues.values()) queue.releaseAll();
    this.#queues.clear();
  }
}

class RetryQueue {
  readonly #waiters = new Set<Waiter>();
  /** Retries that may start now. */
  #credit = 0;
  /** Probes since the last answer. */
  #probes = 0;
  #probeTimer: ReturnType<typeof setTimeout> | undefined;

  constructor(private readonly isOutage: boolean) {}

  add(waiter: Waiter, backoffMs: number, isFree: boolean): void {
    this.#waiters.add(waiter);
    waiter.timer = later(() => {
      if (isFree || this.#isIndependent(waiter)) return this.#release(waiter);
      waiter.isDue = true;
      if (this.isOutage) waiter.timer = setTimeout(() => this.#release(waiter), atLeast(OUTAGE_WAIT_MS));
      this.#spend();
    }, backoffMs);
  }

  answered(): void {
    this.#probes = 0;
    this.#credit = Math.min(this.#credit + CREDIT_PER_ANSWER, this.#waiters.size);
    this.#stopProbe();
    this.#spend();
  }

  releaseAll(): void {
    for (const waiter of this.#waiters) this.#release(waiter);
  }

  /** Rooms that have failed more often do not count: their trouble began earlier. */
  #isIndependent({ tries }: Waiter): boolean {
    const rooms = new Set<string | undefined>();
    for (const other of this.#waiters) {
      if (other.tries <= tries && rooms.add(other.room).size > INDEPENDENT_ROOMS_MAX) return false;
    }
    return true;
  }

  /** Releases due requests while there is credit, and schedules a probe for the rest. */
  #spend(): void {
    for (; this.#credit > 0; this.#credit--) {
      const next = this.#next();
      if (!next) return;
      this.#release(next);
    }
    if (this.#waiters.size > 0) this.#probeTimer ??= setTimeout(() => this.#probe(), growing(PROBE_MS, this.#probes++));
  }

  /** The due request with the fewest retries. Drops abandoned ones, which would waste their turn. */
  #next(): Waiter | undefined {
    let next: Waiter | undefined;
    for (const waiter of this.#waiters) {
      if (waiter.isOver?.()) this.#release(waiter);
      else if (waiter.isDue && (!next || waiter.tries < next.tries)) next = waiter;
    }
    return next;
  }

  #probe(): void {
    this.#probeTimer = undefined;
    this.#credit = 1;
    this.#spend();
  }

  #stopProbe(): void {
    clearTimeout(this.#probeTimer);
    this.#probeTimer = undefined;
  }

  #release(waiter: Waiter): void {
    clearTimeout(waiter.timer);
    this.#waiters.delete(waiter);
    if (this.#waiters.size === 0) this.#stopProbe();
    waiter.resolve();
  }
}

function growing([first, last]: readonly [number, number], tries: number): number {
  return atLeast(Math.min(first * 2 ** tries, last));
}
