/** Sequences for situations that random ones seldom reach. The quick tier leaves them out. */
import { expect, test } from "vitest";
import { freePorts } from "../clients/typescript/test/support/cluster.js";
import { parseReplay, runSequence } from "./sequence.js";

const STORIES = {
  "a long room's restore keeps the redaction of a trimmed message":
    "plain, publish ann, publish bob, edit ann newest, trim rest, fill reactions, backUp, redact ann oldest, delete, restoreRoom newest",
  "a long stream is trimmed as a whole": "plain, fill parts, publish ann, trim 1",
  "a trimmed stream's later parts go too": "plain, stream ann part, publish bob, stream ann part, trim 1, outlastParts",
  "a redaction takes back untried edits and parts":
    "plain, publish ann, stream ann part, offline ann, edit ann oldest, redact ann oldest, stream ann part, redact ann newest, online ann",
  "a new reader does not get a redacted part": "plain open, stream ann part, stream ann part, redactPart ann newest",
  "restores keep the redaction of a part to that part":
    "plain, stream ann part, stream ann part, stream ann end, backUp, restart, redactPart ann oldest, restoreRoom newest, restoreRoom newest",
  "a stream does not continue after a lost part":
    "plain, stream ann part, stream ann part, backUp, stream ann part, restoreRoom newest, stream ann end",
  "a grant keeps its start through the restore of an empty room":
    "plain empty, grant ann beginning, publish ann, grant eve now, backUp, restoreRoom oldest, restoreRoom newest",
  "server-sent events continue through two restores":
    "plain, publish ann, backUp, follow ann events, restoreCluster newest, restoreCluster newest, publish bob",
  "a Centrifuge reader chooses no options": "plain open, delete, openChannel user access, delete, openChannel visitor retention",
  "visitors own nothing": "plain open, visit own, visit room, changeForeign visitor edit, changeForeign visitor redact",
  "a user with the backend's name changes none of its messages": "plain open, announce, changeForeign backend edit",
  "followers continue while the owner changes":
    "plain three-nodes, follow ann events, follow bob centrifuge, stopOwner SIGKILL ann, move bob, stopOwner SIGTERM bob, scrub",
};

// The limit only ends a test that hangs.
test.each(Object.entries(STORIES))("%s", { timeout: 600_000 }, async (_, story) => {
  const { world, steps } = parseReplay(story);
  const outcome = await runSequence(steps, { ...world, isThorough: true, port: await freePorts(), timeoutMs: 60_000 });
  expect(outcome).toEqual({ executed: steps });
});
