/** Longest delay that `setTimeout` supports: nearly 25 days. With a longer one, it fires at once. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** A timer for a delay that comes from the server or from a message. It fires early if the delay is too long for `setTimeout`. */
export function later(call: () => void, ms: number): ReturnType<typeof setTimeout> {
  return setTimeout(call, Math.min(Math.max(ms, 0), TIMER_MS_MAX));
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => later(resolve, ms));
}

/** Waits for a promise, but at most `ms`. */
export async function within(promise: Promise<unknown> | undefined, ms: number): Promise<void> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  await Promise.race([promise, new Promise((resolve) => (timer = setTimeout(resolve, ms)))]).finally(() => clearTimeout(timer));
}

/** A timer that does not keep Node.js running. */
export function background(call: () => void, ms: number): ReturnType<typeof setTimeout> {
  const timer = later(call, ms);
  (timer as { unref?: () => void }).unref?.();
  return timer;
}

/** Delay before the next attempt, with full jitter so that clients do not retry all at once. */
export function backoff(tries: number): number {
  return Math.random() * Math.min(100 * 2 ** tries, 5_000);
}

/** Adds up to half to a delay, so that clients that were told the same delay do not return together. */
export function atLeast(ms: number): number {
  return ms * (1 + Math.random() / 2);
}

/** Delay before asking again for a room that was refused: no push announces that it was restored, or that a grant allows more. */
export function recheckDelay(rechecks: number): number {
  return atLeast(Math.min(1_000 * 2 ** rechecks, 30_000));
}

/** Delay before leaving what nothing subscribes to: React mounts components twice in development, and users navigate back. */
export const LEAVE_MS = 2_500;

/** Shortest pause between two commits of a read position. */
export const MARK_PAUSE_MS_MIN = 2_000;
