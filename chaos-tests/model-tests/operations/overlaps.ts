/** Steps that overlap: two commands at once, and a step while a message waits for its check. */
import assert from "node:assert/strict";
import { assertRule } from "../assertions.js";
import { advance } from "../checks.js";
import type { Model } from "../model.js";
import { mayWrite } from "../rules/rights.js";
import { USERS, type User } from "../state.js";
import { extraTextOf } from "../text.js";
import { type Command, Commands, conclude, othersThan, type Result } from "./commands.js";
import { MEASURES, type Measure, measureOf } from "./managers.js";
import { type Context, type Operation, operation } from "./operation.js";

const MOVES = ["say", "say", "say", ...MEASURES] as const;

/** The steps that can happen to the author of a waiting message. None of them writes for that user, which would wait too. */
const INTERRUPTIONS = {
  erase: (user) => `erase ${user}`,
  revoke: (user) => `revoke ${user}`,
  restrict: (user) => `manage ${othersThan(user)[0]} restrict ${user}`,
  delete: () => "delete",
  backUp: () => "backUp",
  overtake: (user) => `say ${othersThan(user)[0]} room direct`,
} satisfies Record<string, (user: User) => string>;

interface Finished {
  command: Command;
  result: Result;
}

/** Whether the replies are those of this order. */
function explains(model: Model, order: Finished[]): boolean {
  const [first = 0, second = Infinity] = order.map(({ result: { body } }) => body.offset ?? body.offsets?.[0]);
  const trial = model.fork();
  for (const { command, result } of order) {
    if (result.error !== command.refusal(trial) || (result.body.existed && !trial.room)) return false;
    if (!result.error) command.apply(trial);
  }
  return first <= second;
}

/** The model takes the commands in an order that explains both replies. If both orders do, they must have the same effect. */
async function race(context: Context, commands: Command[]): Promise<void> {
  const { model } = context;
  const finished = await Promise.all(commands.map(async (command) => ({ command, result: await command.send() })));
  const order = [finished, finished.toReversed()].find((candidate) => explains(model, candidate));
  assert(order, `no order explains two replies: ${JSON.stringify(finished.map(({ result }) => result.body))}`);
  for (const { command, result } of order) {
    conclude(model, command, result);
    advance(context);
  }
}

function isPossible(context: Context, user: User, move: "say" | Measure, target: User): unknown {
  return move === "say" ? context.model.room : measureOf(context, user, move, target);
}

export const OVERLAP_OPERATIONS: Record<string, Operation> = {
  /** Two users write, or take measures against each other, at once. */
  race: operation({
    weight: 8,
    args: [USERS, MOVES, ["bob", "eve"], MOVES],
    when: (context, user, move, rival, rivalMove) =>
      user !== rival && isPossible(context, user, move, rival) && isPossible(context, rival, rivalMove, user),
    async run(context, user, move, rival, rivalMove) {
      const { model, system, written } = context;
      const texts = [extraTextOf(system.step, 1), extraTextOf(system.step, 2)] as const;
      await race(context, [
        move === "say" ? new Commands(context, user).say({ text: texts[0] }) : measureOf(context, user, move, rival)!,
        rivalMove === "say" ? new Commands(context, rival).say({ text: texts[1] }) : measureOf(context, rival, rivalMove, user)!,
      ]);
      // A refused publish stays in the Raft log until that is purged.
      written.push(...texts.filter((text) => model.entry(text)));
    },
  }),

  /** Ann opens her conversation with Bob, while he or Eve takes its name. */
  raceToClaim: operation({
    weight: 8,
    args: [["bob", "eve"]],
    when: ({ model }) => !model.room,
    run: (context, rival) =>
      race(context, [new Commands(context, "ann").create(["bob"], true), new Commands(context, rival).create(othersThan(rival), false)]),
  }),

  /** The check answers about the user's message only after another step. */
  holdCheck: operation({
    weight: 5,
    // Erasures are drawn most, because no rule of the room itself stops that message.
    args: [USERS, ["erase", "erase", ...Object.keys(INTERRUPTIONS)] as (keyof typeof INTERRUPTIONS)[]],
    when: (context, user, interruption) =>
      context.model.hasCheck && mayWrite(context.model, user) && context.applies(INTERRUPTIONS[interruption](user)),
    async run(context, user, interruption) {
      const { model, system, written } = context;
      const text = extraTextOf(system.step, 1);
      const command = new Commands(context, user).say({ text }, Date.now());
      const interrupt = async (): Promise<void> => {
        await system.until(() => assert(system.moderator.accepted.has(text), "a check is not asked"));
        await context.perform(INTERRUPTIONS[interruption](user));
        advance(context);
      };
      const release = system.moderator.hold(text);
      const [result] = await Promise.all([command.send(), interrupt().finally(release)]);
      if (interruption === "erase") {
        // The user's token is revoked too, which the node may notice first.
        const isRefused = result.error === "forbidden" || result.error === "unauthorized";
        assertRule(isRefused, `a waiting message outlives its author's erasure: ${JSON.stringify(result.body)}`);
      } else {
        conclude(model, command, result);
      }
      if (interruption === "erase" || !result.error) written.push(text);
    },
  }),
};
