/** The process that runs all users. Its one thread delays them as no real device would, so timed phases watch it. */
import { totalmem } from "node:os";
import { performance } from "node:perf_hooks";

/** With 1,000 users, a full garbage collection delays all of them by seconds. These flags let the heap grow through a timed phase. */
export const HEAP_FLAGS = [
  "--expose-gc",
  "--heap-growing-percent=1000",
  `--max-old-space-size=${Math.floor(totalmem() / 2 / 2 ** 20)}`,
  "--min-semi-space-size=64",
  "--max-semi-space-size=64",
];

export function collectGarbage(): void {
  if (globalThis.gc === undefined) throw new Error("start the load with main.js, which sets the flags of the heap");
  globalThis.gc();
}

/** The returned function tells for what percentage of the time since this call the process was busy. */
export function watchDriver(): () => number {
  const start = performance.eventLoopUtilization();
  return () => 100 * performance.eventLoopUtilization(start).utilization;
}

export function startTimedPhase(): () => number {
  collectGarbage();
  return watchDriver();
}
