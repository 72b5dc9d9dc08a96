/** Random sequences of operations, checked against the model. docs/testing.md describes the variables. */
import { test } from "vitest";
import { parseDuration } from "../../clients/typescript/test/support/duration.js";
import { freePorts } from "../../tools/launcher.js";
import { drawConversation, drawFiles, drawSequence, type Sequence, shrink } from "./search.js";
import { formatReplay, type Outcome, parseReplay, runSequence, type World } from "./sequence.js";

const { TEST_SEED, MODEL_DURATION, MODEL_REPLAY, MODEL_WITHOUT = "", MODEL_TIMEOUT = "60s", MODEL_SHRINK = "5m" } = process.env;
const SEEDS_MIN = 3;
const port = await freePorts();
/** `make model` names a duration, or a sequence. */
const isThorough = Boolean(MODEL_DURATION || MODEL_REPLAY);

function report({ executed, error }: Outcome, world: World): string {
  return `${error?.message}\n  make model REPLAY='${formatReplay(world, executed)}'`;
}

async function replay(sequence: string): Promise<void> {
  const { world, steps } = parseReplay(sequence);
  const options = { ...world, isThorough, port, timeoutMs: parseDuration(MODEL_TIMEOUT) };
  const outcome = await runSequence(steps, options);
  if (outcome.error) throw new Error(report(outcome, options), { cause: outcome.error });
}

async function tryOut(seed: number, { world, steps }: Sequence): Promise<void> {
  const options = { ...world, isThorough, port, timeoutMs: parseDuration(MODEL_TIMEOUT) };
  const wanted = steps.filter((step) => !step.split(" ").some((word) => MODEL_WITHOUT.split(",").includes(word)));
  const outcome = await runSequence(wanted, options);
  if (outcome.error) {
    console.log(`seed ${seed} failed, and is being shrunk: ${report(outcome, options)}`);
    throw new Error(report(await shrink(outcome, options, parseDuration(MODEL_SHRINK)), options));
  }
  if (MODEL_DURATION) console.log(`seed ${seed} passed ${outcome.executed.length} steps of ${formatReplay(world, [])}`);
}

async function search(): Promise<void> {
  const first = Number(TEST_SEED);
  const deadline = Date.now() + parseDuration(MODEL_DURATION ?? "0s");
  for (let seed = first; seed < first + SEEDS_MIN || Date.now() < deadline; seed++) {
    await tryOut(seed, await drawSequence(seed, isThorough));
    if (!isThorough) continue;
    await tryOut(seed, await drawConversation(seed));
    await tryOut(seed, await drawFiles(seed));
  }
}

// The limit only ends a test that hangs.
test(
  "the system agrees with the model",
  { timeout: parseDuration(MODEL_DURATION ?? "0s") + parseDuration(isThorough ? "30m" : "15m") },
  () => (MODEL_REPLAY ? replay(MODEL_REPLAY) : search()),
);
