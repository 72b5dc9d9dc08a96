/** Steps that meet the rounds of the notifying webhook. */
import { setTimeout as sleep } from "node:timers/promises";
import { advance } from "../checks.js";
import { mayWrite } from "../rules/rights.js";
import { USERS } from "../state.js";
import { DELAY_MS } from "../system/notifier.js";
import { extraTextOf } from "../text.js";
import { Commands, execute } from "./commands.js";
import { type Operation, operation } from "./operation.js";

export const PUSH_OPERATIONS: Record<string, Operation> = {
  awaitPushes: operation({ weight: 3, args: [], run: ({ pushes }) => pushes.settle() }),

  /** The receiver is down during this many further steps. Afterwards, only their outcome justifies a notification. */
  refusePushes: operation({
    weight: 3,
    args: [["2", "4"]],
    async run({ system, pushes }, steps) {
      // Consecutive outages would let the node's backoff outgrow the test's timeout.
      await pushes.settle();
      system.notifier.outageEnd = system.step + Number(steps);
    },
  }),

  /** A second message follows within the delay. A slower machine makes that two bursts, which the model allows too. */
  burst: operation({
    weight: 3,
    args: [USERS],
    when: ({ model }, user) => mayWrite(model, user),
    async run(context, user) {
      const { model, system, written } = context;
      const text = extraTextOf(system.step, 1);
      written.push(text);
      await context.perform(`say ${user} room queued`);
      advance(context);
      await sleep(DELAY_MS / 2);
      await execute(model, new Commands(context, user).say({ text }));
    },
  }),

  /** The operator redacts the newest message once everybody has been notified. */
  retract: operation({
    weight: 2,
    args: [],
    when: (context) => context.applies("moderate newest"),
    async run(context) {
      await context.pushes.settle();
      await context.perform("moderate newest");
      advance(context);
      await context.pushes.settle();
    },
  }),
};
