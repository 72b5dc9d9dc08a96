import { size } from "../ui/numbers.js";
import type { Report } from "./reports.js";

/** A node's disk use and latencies as text. `undefined`: it has not measured that. */
export interface Vitals {
  readonly diskUsed: string | undefined;
  readonly diskFree: string | undefined;
  /** The mean time of its publishes in the last minute. */
  readonly publish: string | undefined;
  /** The median round trip to the farthest node. */
  readonly roundTrip: string | undefined;
}

export function vitals({ disk_size_bytes = 0, disk_free_bytes, stages, links = [] }: Report = {}): Vitals {
  const hasDisk = disk_size_bytes > 0 && disk_free_bytes !== undefined;
  return {
    diskUsed: hasDisk ? `${Math.round(100 * (1 - disk_free_bytes / disk_size_bytes))}%` : undefined,
    diskFree: hasDisk ? size(disk_free_bytes) : undefined,
    publish: stages?.publish.count ? milliseconds(stages.publish.mean_ms) : undefined,
    roundTrip: links.length > 0 ? milliseconds(Math.max(...links.map((link) => link.median_ms))) : undefined,
  };
}

function milliseconds(ms: number): string {
  return `${ms.toLocaleString("en", { maximumFractionDigits: ms < 10 ? 1 : 0 })} ms`;
}
