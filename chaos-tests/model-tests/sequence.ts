/** Runs one sequence against a new model and a new system. */

import assert from "node:assert/strict";
import { check } from "./checks.js";
import { Model } from "./model.js";
import { CONVERSATION_OPERATIONS } from "./operations/conversations.js";
import type { Context, Operation, Run } from "./operations/operation.js";
import { OPERATIONS } from "./operations.js";
import { Pushes } from "./pushes.js";
import { USERS } from "./state.js";
import { System, type SystemOptions } from "./system/system.js";
import { type Text, textOf } from "./text.js";

/** An operation's name and its arguments, such as `grant bob now`. */
export type Step = string;

/** The steps before a sequence. In a private room, Eve has no grant. In an empty one, nobody has, and the oldest backup has no item. */
export const STARTS = {
  private: ["create granted", "grant ann beginning", "grant bob beginning"],
  empty: ["create granted", "backUp"],
  open: ["create token"],
  pair: ["createPair"],
  direct: ["direct ann"],
  group: ["claim ann both new"],
} satisfies Record<string, Step[]>;

/** What a sequence runs on. */
export interface World extends Pick<SystemOptions, "hasApp" | "nodes" | "isConversation"> {
  start: keyof typeof STARTS;
}

export type RunOptions = World & SystemOptions;

export interface Outcome {
  /** The steps that were not skipped, up to a failure. */
  executed: Step[];
  error?: Error;
}

/** Brings every device back, so that a fault cannot hide in one that stays offline. */
export const LAST_STEPS: Step[] = [...USERS.flatMap((user) => [`online ${user}`, `rejoin ${user}`]), "scrub"];

/** Reads a sequence such as `plain, publish ann` or `app open three-nodes conversation, publish ann`. */
export function parseReplay(replay: string): { world: World; steps: Step[] } {
  const [first = "", ...steps] = replay.trim().split(/\s*,\s*/);
  const [, room, start = "private", three, conversation] =
    /^(plain|app)(?: (private|empty|open|pair|direct|group))?( three-nodes)?( conversation)?$/.exec(first) ?? [];
  assert(room, `REPLAY: "${first}" is not a start, for example "plain" or "app open three-nodes"`);
  const isConversation = conversation !== undefined;
  const misplaced = steps.find((step) => !isConversation && step.split(" ")[0]! in CONVERSATION_OPERATIONS);
  assert(!misplaced, `REPLAY: "${misplaced}" needs the word "conversation" at the end of the start`);
  return { world: { hasApp: room === "app", start: start as World["start"], nodes: three ? 3 : 1, isConversation }, steps };
}

export function formatReplay({ hasApp, start, nodes, isConversation }: World, steps: Step[]): string {
  const words = [hasApp ? "app" : "plain", start, nodes === 3 && "three-nodes", isConversation && "conversation"];
  return [words.filter(Boolean).join(" "), ...steps].join(", ");
}

function parse(step: Step): { operation: Operation; args: string[] } {
  const [name = "", ...args] = step.split(" ");
  const operation = OPERATIONS[name];
  const isValid = operation?.args.length === args.length && args.every((arg, index) => operation.args[index]?.includes(arg));
  assert(isValid, `"${step}" is not a step; see chaos-tests/model-tests/operations.ts`);
  return { operation, args };
}

function contextOf(run: Run, text: Text): Context {
  const context: Context = {
    ...run,
    text,
    applies(step) {
      const { operation, args } = parse(step);
      return !operation.when || Boolean(operation.when(context, ...args));
    },
    async perform(step) {
      const { operation, args } = parse(step);
      await operation.run(context, ...args);
    },
  };
  return context;
}

/** Every user tries to open the room. */
async function setUp(run: Run, steps: Step[]): Promise<void> {
  const { model, system } = run;
  await system.startBackends();
  await system.startCluster();
  for (const step of steps) await contextOf(run, textOf(0)).perform(step);
  for (const user of USERS) {
    model.devices[user].opened = model.room?.created;
    system.devices[user].openRoom();
  }
  await check(run);
}

export async function runSequence(steps: Step[], options: RunOptions): Promise<Outcome> {
  const model = new Model();
  const system = new System(options);
  const executed: Step[] = [];
  const run: Run = { model, system, pushes: new Pushes(model, system), written: [] };
  try {
    await setUp(run, STARTS[options.start]);
    for (const step of steps) {
      const context = contextOf(run, textOf(executed.length + 1));
      if (!context.applies(step)) continue;
      system.step = executed.push(step);
      run.written.push(context.text);
      await context.perform(step);
      await check(run);
    }
    return { executed };
  } catch (error) {
    return { executed, error: error as Error };
  } finally {
    await system.stop();
  }
}
