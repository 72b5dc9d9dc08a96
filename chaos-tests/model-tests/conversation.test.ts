/** One short conversation with most features. Only `make model` draws random ones. */
import { expect, test } from "vitest";
import { freePorts } from "../../tools/launcher.js";
import { parseReplay, runSequence } from "./sequence.js";

const CONVERSATION = `plain pair conversation, addCheck, publish ann, grant eve now, mention ann all message, pad, answer bob oldest ann,
  vote ann oldest up, vote bob oldest up, unvote ann, read bob here, readThread ann, edit ann oldest, offend bob message, restrict bob on,
  publish bob, notify bob all muted, notify eve mentions audible, describe title on, admit ann manager,
  race ann lift bob say, holdCheck eve revoke, claim bob eve ifMissing, retract`;

test("a conversation agrees with the model", async () => {
  const { world, steps } = parseReplay(CONVERSATION);
  const outcome = await runSequence(steps, { ...world, isThorough: false, port: await freePorts(), timeoutMs: 60_000 });
  expect(outcome).toEqual({ executed: steps });
});
