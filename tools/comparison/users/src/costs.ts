/** A cost is the slope between two measurements, so that what the cluster does anyway does not count. */
import type { Counts } from "./counts.js";
import { note, report } from "./report.js";

/** Subtracts what happens at the rate of `base` in the same time. */
export function beyond(counts: Counts, base: Counts): Counts {
  return subtract(counts, base, counts.ms / base.ms);
}

export function subtract(counts: Counts, other: Counts, times = 1): Counts {
  const net = (key: keyof Counts): number => counts[key] - other[key] * times;
  return {
    ...counts,
    cpuMs: net("cpuMs"),
    entries: net("entries"),
    peerBytes: net("peerBytes"),
    frames: net("frames"),
    socketBytes: net("socketBytes"),
  };
}

export function reportCosts(title: string, counts: Counts, per: number): void {
  if (counts.epochs > 0) note(`${title}: WARNING: owners changed, which adds to these figures`);
  report(`${title}: CPU ms`, counts.cpuMs / per);
  report(`${title}: Raft entries`, counts.entries / per);
  report(`${title}: kB between nodes`, counts.peerBytes / per / 1_000);
  report(`${title}: frames`, counts.frames / per);
  report(`${title}: kB on sockets`, counts.socketBytes / per / 1_000);
}
