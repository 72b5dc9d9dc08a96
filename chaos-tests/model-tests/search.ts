/** Draws a sequence from a seed, and shrinks it if it fails. */

import * as fc from "fast-check";
import { ruleOf } from "./assertions.js";
import { CONVERSATION_OPERATIONS } from "./operations/conversations.js";
import { FILE_OPERATIONS } from "./operations/files.js";
import { OPERATIONS } from "./operations.js";
import { LAST_STEPS, type Outcome, type RunOptions, runSequence, type Step, type World } from "./sequence.js";
import { USERS } from "./state.js";

const STEPS = 80;
/** Without these, most other operations would be skipped. */
const ESSENTIAL = ["publish", "grant", "create", "backUp", "online", "rejoin"];
/** Each sequence draws one of these groups often, because many faults need five or more steps in one order. */
const FOCUSES = [
  ["follow", "backUp", "restoreCluster", "revokeToken"],
  [],
  ["stream", "redactPart", "backUp", "restoreRoom"],
  ["announce", "visit", "changeForeign", "delete", "create", "openChannel", "createUnsaid"],
  ["grant", "revoke", "publish", "backUp", "restoreRoom", "import"],
  ["offline", "online", "publish", "revoke", "grant", "retry", "deleteByMistake"],
  ["edit", "trim", "fill", "redact", "backUp", "restoreRoom", "delete", "keepDeleted", "undelete"],
];
const CONVERSATION_ESSENTIAL = [...ESSENTIAL, "createPair", "say", "mention", "addCheck", "stopOwner", "awaitPushes"];
const CONVERSATION_FOCUSES = [
  ["mention", "answer", "read", "readThread", "notify", "refusePushes"],
  ["vote", "unvote", "refer", "edit", "erase", "reload"],
  ["describe", "notify", "restrict", "revoke", "backUp", "restoreRoom", "import"],
  ["addCheck", "offend", "restrict", "offline", "online", "retry", "failCheck"],
  ["pad", "stream", "edit", "redact", "redactPart", "trim", "grant"],
  ["publish", "answer", "stopOwner", "move", "revoke", "refusePushes", "awaitPushes"],
  ["claim", "manage", "admit", "restrict", "rejoin"],
  ["holdCheck", "race", "raceToClaim", "addCheck", "admit", "rejoin"],
  ["say", "burst", "retract", "readUpTo", "awaitPushes"],
  ["say", "readUpTo", "read", "vote", "notify", "jumpClock"],
  ["whileFull", "throttle", "publish", "loseAck", "retry"],
  ["say", "answer", "revoke", "admit", "readUpTo", "backUp", "restoreRoom", "deleteByMistake"],
  ["block", "unblock", "say", "mention", "answer", "readThread", "awaitPushes"],
  ["direct", "leave", "revoke", "block", "unblock", "erase", "restoreCluster", "restoreRoom"],
  ["claim", "leave", "invite", "block", "restrict", "closeAccount", "import"],
  ["lockOut", "signOut", "register", "say", "erase", "restoreCluster"],
  [],
];
const FILE_ESSENTIAL = [...ESSENTIAL, "sendFiles", "takeTickets", "stopOwner"];
const FILE_FOCUSES = [
  ["sendFiles", "edit", "redact", "erase", "trim"],
  ["sendFiles", "offline", "online", "reload", "revoke", "retry"],
  ["upload", "resumeUpload", "attach", "backUp", "restoreCluster"],
  ["takeTickets", "grant", "revoke", "toggleManage", "revokeToken"],
  ["sendFiles", "redact", "backUp", "restoreRoom", "import", "delete", "deleteByMistake"],
  ["upload", "resumeUpload", "attach", "stopOwner", "move", "erase"],
  [],
];
const FOCUS_FACTOR = 8;
/** Ann takes most steps, so that one user's steps build on each other. */
const ACTORS = [...USERS, "ann", "ann"];
/** Most failing attempts wait for the whole timeout, so shrinking has a shorter one. */
const SHRINK_TIMEOUT_MS = 4_000;

export interface Sequence {
  world: World;
  steps: Step[];
}

/** The periods have no common factor, so consecutive seeds cover every combination. Only a thorough run has three nodes. */
function drawWorld(seed: number, isThorough: boolean, starts: World["start"][]): Omit<World, "isConversation"> {
  return { hasApp: seed % 4 === 2, nodes: isThorough && seed % 3 === 0 ? 3 : 1, start: starts[seed % starts.length]! };
}

/** Each sequence omits some operations, so that the others meet more often (swarm testing). */
async function drawSteps(seed: number, available: string[], essential: string[], focuses: string[][]): Promise<Step[]> {
  const focus = focuses[seed % focuses.length]!.filter((name) => available.includes(name));
  const optional = available.filter((name) => !essential.includes(name));
  const sequences = fc.subarray(optional, { minLength: 8 }).chain((chosen) => {
    const steps = [...new Set([...essential, ...focus, ...chosen])].map((name) => {
      const { weight, args } = OPERATIONS[name]!;
      const words = fc.tuple(fc.constant(name), ...args.map((values) => fc.constantFrom(...(values === USERS ? ACTORS : values))));
      return { weight: focus.includes(name) ? FOCUS_FACTOR * weight : weight, arbitrary: words.map((step) => step.join(" ")) };
    });
    return fc.array(fc.oneof(...steps), { minLength: STEPS, maxLength: STEPS });
  });
  const [drawn] = await fc.sample(fc.noBias(sequences), { seed, numRuns: 1 });
  return [...drawn!, ...LAST_STEPS];
}

export async function drawSequence(seed: number, isThorough: boolean): Promise<Sequence> {
  const general = Object.keys(OPERATIONS).filter((name) => !(name in CONVERSATION_OPERATIONS || name in FILE_OPERATIONS));
  const available = general.filter((name) => isThorough || !OPERATIONS[name]!.isCostly);
  return {
    world: { ...drawWorld(seed, isThorough, ["open", "private", "private", "open", "empty"]), isConversation: false },
    steps: await drawSteps(seed, available, ESSENTIAL, FOCUSES),
  };
}

/** A seed's second sequence, which also has the operations of conversations. */
export async function drawConversation(seed: number): Promise<Sequence> {
  const available = Object.keys(OPERATIONS).filter((name) => !OPERATIONS[name]!.isCostly);
  return {
    world: { ...drawWorld(seed, true, ["open", "pair", "group", "private", "direct", "group", "empty"]), isConversation: true },
    steps: [...(await drawSteps(seed, available, CONVERSATION_ESSENTIAL, CONVERSATION_FOCUSES)), "awaitPushes"],
  };
}

/** A seed's third sequence, which is mostly about files. */
export async function drawFiles(seed: number): Promise<Sequence> {
  const available = Object.keys(OPERATIONS).filter((name) => !(name in CONVERSATION_OPERATIONS || OPERATIONS[name]!.isCostly));
  return {
    world: { ...drawWorld(seed, true, ["private", "open", "private", "private", "empty"]), isConversation: false },
    steps: await drawSteps(seed, available, FILE_ESSENTIAL, FILE_FOCUSES),
  };
}

function brokenRule({ error }: Outcome): string | undefined {
  return error && ruleOf(error.message);
}

/** Returns the shortest part of a failed sequence that fast-check finds to break the same rule. */
export async function shrink(failure: Outcome, options: RunOptions, durationMs: number): Promise<Outcome> {
  if (failure.executed.length === 0) return failure;
  const deadline = Date.now() + durationMs;
  const outcomes = new Map([[failure.executed.join(), failure]]);
  let shortest = failure;
  const property = fc.property(fc.subarray(failure.executed), async (steps) => {
    if (Date.now() > deadline) return true;
    const outcome = outcomes.get(steps.join()) ?? (await runSequence(steps, { ...options, timeoutMs: SHRINK_TIMEOUT_MS }));
    outcomes.set(steps.join(), outcome).set(outcome.executed.join(), outcome);
    if (brokenRule(outcome) !== brokenRule(failure)) return true;
    if (outcome.executed.length < shortest.executed.length) shortest = outcome;
    return false;
  });
  // The default plugin would throw the failure.
  await fc.assert(property, { examples: [[failure.executed]], numRuns: 1, noDefaultPlugins: true });
  return shortest;
}
