/** Draws a sequence from a seed, and shrinks it if it fails. */
import fc from "fast-check";
import { OPERATIONS } from "./operations.js";
import { LAST_STEPS, type Outcome, runSequence, type Step } from "./sequence.js";
import type { SystemOptions } from "./system/system.js";

const STEPS = 80;
/** Without these, most other operations would be skipped. */
const ESSENTIAL = ["publish", "grant", "create", "backUp", "online", "rejoin"];
/** Most failing attempts wait for the whole timeout, so shrinking has a shorter one. */
const SHRINK_TIMEOUT_MS = 4_000;
const SHRINK_MS_MAX = 300_000;

/** Each sequence omits some operations, so that the others meet more often (swarm testing). */
export function drawSequence(seed: number, without: string[]): Step[] {
  const optional = Object.keys(OPERATIONS).filter((name) => !ESSENTIAL.includes(name));
  const sequences = fc.subarray(optional, { minLength: 8 }).chain((chosen) => {
    const names = [...ESSENTIAL, ...chosen].filter((name) => !without.includes(name));
    const steps = names.map((name) => {
      const { weight, args } = OPERATIONS[name]!;
      const words = fc.tuple(fc.constant(name), ...args.map((values) => fc.constantFrom(...values)));
      return { weight, arbitrary: words.map((step) => step.join(" ")) };
    });
    return fc.array(fc.oneof(...steps), { minLength: STEPS, maxLength: STEPS });
  });
  return [...fc.sample(sequences, { seed, numRuns: 1, unbiased: true })[0]!, ...LAST_STEPS];
}

function brokenRule({ error }: Outcome): string | undefined {
  return error?.message.split(":")[0];
}

/** Returns the shortest part of a failed sequence that fast-check finds to break the same rule. */
export async function shrink(failure: Outcome, options: SystemOptions): Promise<Outcome> {
  if (failure.executed.length === 0) return failure;
  const deadline = Date.now() + SHRINK_MS_MAX;
  const outcomes = new Map([[failure.executed.join(), failure]]);
  let shortest = failure;
  const property = fc.asyncProperty(fc.subarray(failure.executed), async (steps) => {
    if (Date.now() > deadline) return true;
    const outcome = outcomes.get(steps.join()) ?? (await runSequence(steps, { ...options, timeoutMs: SHRINK_TIMEOUT_MS }));
    outcomes.set(steps.join(), outcome).set(outcome.executed.join(), outcome);
    if (brokenRule(outcome) !== brokenRule(failure)) return true;
    if (outcome.executed.length < shortest.executed.length) shortest = outcome;
    return false;
  });
  await fc.check(property, { examples: [[failure.executed]], numRuns: 1 });
  return shortest;
}
