import { setTimeout as sleep } from "node:timers/promises";
import { parseDuration } from "../support/duration.js";

/** Only ends a wait that hangs: it is several times the longest silence that the SDK tolerates. */
const TIMEOUT_MS = parseDuration(process.env["BROWSERS_TIMEOUT"] ?? "150s");
const POLL_MS_MIN = 50;
const POLL_MS_MAX = 700;
const PROBLEMS_SHOWN_MAX = 20;

/** Polls until `findProblems` returns none. */
export async function waitFor(goal: string, findProblems: () => Promise<string[]>): Promise<void> {
  const deadline = performance.now() + TIMEOUT_MS;
  for (let pauseMs = POLL_MS_MIN; ; pauseMs = Math.min(2 * pauseMs, POLL_MS_MAX)) {
    const problems = await findProblems();
    if (problems.length === 0) return;
    if (performance.now() > deadline) failIfAny(`no ${goal} within ${TIMEOUT_MS / 1_000} s`, problems);
    await sleep(pauseMs);
  }
}

export function withTimeout<T>(task: string, result: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`${task} has not ended within ${TIMEOUT_MS / 1_000} s`)), TIMEOUT_MS);
    result.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

export function failIfAny(title: string, problems: readonly string[]): void {
  if (problems.length > 0) throw new Error([title, ...problems.slice(0, PROBLEMS_SHOWN_MAX)].join("\n  "));
}
