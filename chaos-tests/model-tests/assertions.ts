import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import type { Text } from "./text.js";

const IGNORED = process.env["MODEL_IGNORE"]?.split(",").filter(Boolean) ?? [];

/** A message names the broken rule before its colon. */
export function ruleOf(message: string): string {
  return message.split(":")[0]!;
}

export function assertRule(holds: boolean, message: string): void {
  assert(holds || IGNORED.some((words) => ruleOf(message).includes(words)), message);
}

export function assertSame(found: unknown, expected: unknown, fault: string): void {
  assertRule(isDeepStrictEqual(found, expected), `${fault} ${JSON.stringify(found)} instead of ${JSON.stringify(expected)}`);
}

export function assertSubset(subset: Iterable<Text>, superset: Iterable<Text>, fault: string): void {
  const known = new Set(superset);
  const others = [...new Set(subset)].filter((text) => !known.has(text));
  assertRule(others.length === 0, `${fault} ${others.join(", ")}`);
}
