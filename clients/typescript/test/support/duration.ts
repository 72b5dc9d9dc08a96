import assert from "node:assert/strict";

/** Returns milliseconds. */
export function parseDuration(duration: string): number {
  const [, count, unit] = /^(\d+)([smh])$/.exec(duration) ?? [];
  assert(count, `"${duration}" is not a duration, for example 90s, 30m or 2h`);
  return Number(count) * { s: 1_000, m: 60_000, h: 3_600_000 }[unit as "s" | "m" | "h"];
}
