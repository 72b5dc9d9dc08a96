/** A customer's limits. "Find and limit one customer" in docs/limits.md has the rules. */
import { assertSame } from "../assertions.js";
import { check } from "../checks.js";
import { mayWrite } from "../rules/rights.js";
import { USERS, type User } from "../state.js";
import { filler } from "./items.js";
import { type Context, type Operation, operation } from "./operation.js";
import { purgeAll } from "./trash.js";

/** `online` sends a whole outbox, which may repeat a stored message. */
const STEPS = {
  publish: (user) => `publish ${user}`,
  say: (user) => `say ${user} room direct`,
  edit: (user) => `edit ${user} newest`,
  sendFiles: (user) => `sendFiles ${user} small`,
  online: (user) => `online ${user}`,
  redact: (user) => `redact ${user} newest`,
  read: (user) => `read ${user} here`,
  revoke: (user) => `revoke ${user}`,
  import: () => "import newest",
} satisfies Record<string, (user: User) => string>;

/** Returns once the room's owner applies the change. */
async function setFull({ model, system }: Context, isFull: boolean): Promise<void> {
  const path = `/v1/limits/prefix:${system.room}`;
  model.isFull = isFull;
  await (isFull ? system.admin("PUT", path, { bytes: 1 }) : system.admin("DELETE", path));
  await system.until(async () => {
    const { error } = await system.send("operator", "POST", "/messages", { messages: [{ id: crypto.randomUUID(), ...filler() }] });
    assertSame(error, isFull ? "too_large" : undefined, "a limit does not change: a publish gives");
  });
}

export const LIMIT_OPERATIONS: Record<string, Operation> = {
  /** The customer has no space left during one step. */
  whileFull: operation({
    weight: 3,
    args: [USERS, Object.keys(STEPS) as (keyof typeof STEPS)[]],
    when: (context, user, step) => mayWrite(context.model, user) && context.applies(STEPS[step](user)),
    async run(context, user, step) {
      // They exceed that limit, and would be purged at some later time.
      await purgeAll(context);
      await setFull(context, true);
      await check(context);
      await context.perform(STEPS[step](user));
      await check(context);
      await setFull(context, false);
    },
  }),

  /** Limits the user's messages a second. Clients retry, so nothing may be lost, repeated or reordered. */
  throttle: operation({
    weight: 2,
    args: [USERS, ["1", "1000"]],
    async run({ system }, user, rate) {
      await system.admin("PUT", `/v1/limits/user:${user}`, { messages_per_second: Number(rate) });
    },
  }),
};
