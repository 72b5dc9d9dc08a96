/** Runs one sequence against a new model and a new system. */
import assert from "node:assert/strict";
import { check } from "./checks.js";
import { Model, USERS } from "./model.js";
import { OPERATIONS, type Operation } from "./operations.js";
import { System, type SystemOptions } from "./system/system.js";
import { type Text, textOf } from "./text.js";

/** An operation's name and its arguments, such as `grant bob now`. */
export type Step = string;

export interface Outcome {
  /** The steps that were not skipped, up to a failure. */
  executed: Step[];
  error?: Error;
}

/** Brings every device back, so that a fault cannot hide in one that stays offline. */
export const LAST_STEPS: Step[] = [...USERS.flatMap((user) => [`online ${user}`, `rejoin ${user}`]), "scrub"];

function parse(step: Step): { operation: Operation; args: string[] } {
  const [name = "", ...args] = step.split(" ");
  const operation = OPERATIONS[name];
  const isValid = operation?.args.length === args.length && args.every((arg, index) => operation.args[index]?.includes(arg));
  assert(isValid, `"${step}" is not a step; see model-tests/operations.ts`);
  return { operation, args };
}

/** Ann and Bob share a private room, and Eve has tried to open it. */
async function setUp(model: Model, system: System): Promise<void> {
  await system.receiver.start();
  await system.startCluster();
  for (const { operation, args } of ["create granted", "grant ann beginning", "grant bob beginning"].map(parse)) {
    await operation.run({ model, system, text: textOf(0), written: [] }, ...args);
  }
  for (const user of USERS) {
    model.devices[user].opened = model.room?.created;
    system.devices[user].openRoom();
  }
  await check(model, system);
}

export async function runSequence(steps: Step[], options: SystemOptions): Promise<Outcome> {
  const model = new Model();
  const system = new System(options);
  const executed: Step[] = [];
  const written: Text[] = [];
  try {
    await setUp(model, system);
    for (const step of steps) {
      const { operation, args } = parse(step);
      const context = { model, system, text: textOf(executed.length + 1), written };
      if (operation.when && !operation.when(context, ...args)) continue;
      executed.push(step);
      written.push(context.text);
      await operation.run(context, ...args);
      await check(model, system);
    }
    return { executed };
  } catch (error) {
    return { executed, error: error as Error };
  } finally {
    await system.stop();
  }
}
