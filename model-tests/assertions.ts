import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import type { Text } from "./text.js";

export function assertSame(found: unknown, expected: unknown, fault: string): void {
  assert(isDeepStrictEqual(found, expected), `${fault} ${JSON.stringify(found)} instead of ${JSON.stringify(expected)}`);
}

export function assertSubset(subset: Iterable<Text>, superset: Iterable<Text>, fault: string): void {
  const known = new Set(superset);
  const others = [...new Set(subset)].filter((text) => !known.has(text));
  assert(others.length === 0, `${fault} ${others.join(", ")}`);
}
