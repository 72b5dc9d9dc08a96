/** Waiting, sums and random numbers. */
import { setTimeout as sleep } from "node:timers/promises";

/** The timeout only ends a run that hangs. */
export const POLLING = { intervalMs: 100, timeoutMs: 300_000 };

export function range(count: number): number[] {
  return Array.from({ length: count }, (_, index) => index);
}

export function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0);
}

export function chunks<T>(list: readonly T[], size: number): T[][] {
  return range(Math.ceil(list.length / size)).map((index) => list.slice(index * size, (index + 1) * size));
}

/** The smallest value that this percentage of the values does not exceed; NaN if there are none. */
export function percentile(values: readonly number[], percent: number): number {
  return Float64Array.from(values).sort()[Math.ceil((values.length * percent) / 100) - 1] ?? Number.NaN;
}

/** Returns whether the condition held in time. */
export async function holdsWithin(ms: number, condition: () => boolean | Promise<boolean>): Promise<boolean> {
  const deadline = performance.now() + ms;
  while (!(await condition())) {
    if (performance.now() > deadline) return false;
    await sleep(POLLING.intervalMs);
  }
  return true;
}

export async function waitFor(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
  if (!(await holdsWithin(POLLING.timeoutMs, condition))) throw new Error(`waited ${POLLING.timeoutMs / 1_000} s for ${what}`);
}

/** Runs a job for each item, with at most `width` at once. */
export async function inParallel<T>(width: number, items: readonly T[], job: (item: T) => Promise<unknown>): Promise<void> {
  const remaining = items.values();
  const work = async (): Promise<void> => {
    for (const item of remaining) await job(item);
  };
  await Promise.all(range(width).map(work));
}

/** Marsaglia's xorshift with a fixed seed, so that every run has the same rooms and senders. */
export class Random {
  #state = 2_463_534_242;

  below(bound: number): number {
    this.#state ^= this.#state << 13;
    this.#state ^= this.#state >>> 17;
    this.#state ^= this.#state << 5;
    return (this.#state >>> 0) % bound;
  }

  shuffled<T>(list: readonly T[]): T[] {
    const remaining = [...list];
    return list.flatMap(() => remaining.splice(this.below(remaining.length), 1));
  }
}
