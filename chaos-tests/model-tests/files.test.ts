/** One short sequence with files. Only `make model` draws random ones. */
import { expect, test } from "vitest";
import { freePorts } from "../../tools/launcher.js";
import { parseReplay, runSequence } from "./sequence.js";

const FILES = `plain, sendFiles ann several, grant eve now, edit ann oldest, takeTickets bob, upload bob whole, attach ann, attach bob,
  attach bob, redact ann oldest, scrub`;

test("files agree with the model", async () => {
  const { world, steps } = parseReplay(FILES);
  const outcome = await runSequence(steps, { ...world, isThorough: false, port: await freePorts(), timeoutMs: 60_000 });
  expect(outcome).toEqual({ executed: steps });
});
