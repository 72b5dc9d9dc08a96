/** Sequences that have failed, and that no test at a lower level covers. */
import { expect, test } from "vitest";
import { freePorts } from "../../tools/launcher.js";
import { runSequence } from "./sequence.js";

const SEQUENCES = {
  "a webhook learns of an erasure that its room missed": "publish ann, backUp, delete, erase ann, restoreRoom newest",
  "a flag restores the backup's grants": "backUp, revoke bob, restoreWithGrants newest",
  "a grant that the flag brought back outlasts the room": "backUp, revoke bob, restoreWithGrants newest, delete, restoreRoom newest",
  "a device follows when a restored grant is lifted": "publish bob, backUp, grant eve now, restoreRoom oldest, grant eve beginning",
  "a grant shows its messages again when a restore is undone": "backUp, grant eve now, publish ann, backUp, import oldest, import newest",
  "a window without the inbox drops trimmed messages that the user has read":
    "toggleManage eve, publish ann, publish ann, read eve here, trim 1",
  "a later grant hides an export that is longer than the room":
    "backUp, publish ann, publish ann, backUp, import oldest, revoke bob, grant bob now, import newest",
};

test.each(Object.entries(SEQUENCES))("%s", async (_, sequence) => {
  const steps = sequence.split(", ");
  const outcome = await runSequence(steps, {
    hasApp: false,
    nodes: 1,
    start: "private",
    isConversation: false,
    isThorough: false,
    port: await freePorts(),
    timeoutMs: 60_000,
  });
  expect(outcome).toEqual({ executed: steps });
});
