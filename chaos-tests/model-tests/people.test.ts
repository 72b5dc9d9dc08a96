/** One short sequence for each promise about people. Only `make model` draws random conversations. */
import { expect, test } from "vitest";
import { freePorts } from "../../tools/launcher.js";
import { parseReplay, runSequence } from "./sequence.js";

const SEQUENCES = {
  "a member's token opens no room without a grant": `plain open, publish ann, useToken ann member, backUp, delete, strayBackend,
    createUnsaid backend, delete, createUnsaid member, useToken ann member, import newest, useToken bob member`,
  // Users are notified in the order of their names. So Eve's notification shows that a wrong one for Bob would have arrived.
  "a blocked sender neither counts, shows nor notifies": `plain group conversation, say eve room queued, block bob ann,
    mention ann all message, answer ann oldest bob, awaitPushes, leave bob own, manage ann grant bob, invite ann bob, invite eve bob,
    publish ann, unblock bob`,
  "direct is safe to repeat, and a return shows nothing of the absence": `plain direct conversation, publish ann, block ann bob,
    publish bob, unblock ann, leave bob own, publish ann, direct bob, revoke bob, direct bob`,
  "a restore that repeats an erasure lifts that user's blocks": `plain direct conversation, block ann bob, backUp, erase ann, backUp,
    restoreCluster oldest, direct ann`,
  "a group keeps a manager": "plain group conversation, restrict bob on, leave ann backend, erase eve, leave bob own, leave bob own",
  "neither a locked-out user nor an earlier device is notified": `plain group conversation, lockOut bob ann, signOut bob, register bob,
    publish ann, awaitPushes`,
};

test.each(Object.entries(SEQUENCES))("%s", async (_, sequence) => {
  const { world, steps } = parseReplay(sequence);
  const outcome = await runSequence(steps, { ...world, isThorough: false, port: await freePorts(), timeoutMs: 60_000 });
  expect(outcome).toEqual({ executed: steps });
});
