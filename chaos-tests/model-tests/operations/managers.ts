/** Users create and manage the room, or try to. */
import type { Room } from "@roomkeeper/client";
import { assertSame } from "../assertions.js";
import type { Model } from "../model.js";
import { type Actor, USERS, type User } from "../state.js";
import { ENDS } from "../system/clock.js";
import type { Text } from "../text.js";
import { type Command, Commands, execute, othersThan } from "./commands.js";
import { type Context, isConnected, type Operation, operation } from "./operation.js";

export const MEASURES = ["grant", "promote", "revoke", "restrict", "lift", "describe", "moderate", "delete"] as const;
export type Measure = (typeof MEASURES)[number];

function newestMessageOf(model: Model, author: User, reader: User): Text | undefined {
  return model.messages(reader).findLast((message) => message.author === author)?.text;
}

/** Undefined if the room has no use for the measure. */
export function measureOf(context: Context, user: User, measure: Measure, target: User): Command | undefined {
  const { model, system } = context;
  if (!model.room) return undefined;
  const commands = new Commands(context, user);
  const hasGrants = model.room.access === "granted";
  switch (measure) {
    case "grant":
    case "promote":
      return hasGrants ? commands.grant(target, { isManager: measure === "promote" }) : undefined;
    case "revoke":
      return hasGrants ? commands.revoke(target) : undefined;
    case "restrict":
      return commands.restrict(target, ENDS.lasting);
    case "lift":
      return commands.restrict(target, 0);
    case "describe":
      return commands.describe({ meta: { title: `Title ${system.step}` } });
    case "moderate": {
      const message = newestMessageOf(model, target, user);
      // An app decides about redactions itself.
      return message && user !== target && !system.hasApp ? commands.moderate(message) : undefined;
    }
    case "delete":
      return commands.delete();
  }
}

/** Ann makes the change on her device if she can. Otherwise the operator makes it, after her attempt if that must fail. */
async function change(context: Context, draft: (commands: Commands) => Command, onDevice: (room: Room) => Promise<void>): Promise<void> {
  const { model, system } = context;
  const attempt = draft(new Commands(context, "ann"));
  if (attempt.refusal(model)) {
    await execute(model, attempt);
  } else if (isConnected(context, "ann")) {
    attempt.apply(model);
    return system.until(() => onDevice(system.devices.ann.room));
  }
  await execute(model, draft(new Commands(context, "operator")));
}

/** An import forgets the creator's token, and the docs leave open how long a cluster remembers a grant that it never gave. */
function isCreatorKnown({ model: { room } }: Context): boolean {
  return !room?.creator.isImported || room.creator.name === "operator" || room.grants.has(room.creator.name);
}

async function create(context: Context, actor: Actor, members: User[], ifMissing: boolean): Promise<void> {
  const exists = context.model.room !== undefined;
  const { error, body } = await execute(context.model, new Commands(context, actor).create(members, ifMissing));
  if (!error) assertSame(body.existed ?? false, exists, "a create misreports its room: existed is");
}

export const MANAGER_OPERATIONS: Record<string, Operation> = {
  /** A backend creates a described room for Ann and Bob, unless the room exists. */
  createPair: operation({ weight: 3, args: [], when: isCreatorKnown, run: (context) => create(context, "operator", ["ann", "bob"], true) }),

  /** The user creates a conversation with another user, or with both. */
  claim: operation({
    weight: 8,
    args: [USERS, [...USERS, "both"], ["ifMissing", "new"]],
    when: (context, user, partner) => user !== partner && isCreatorKnown(context),
    run: (context, user, partner, mode) => create(context, user, partner === "both" ? othersThan(user) : [partner], mode === "ifMissing"),
  }),

  /** The first user takes a measure against the second, who may be the same. */
  manage: operation({
    weight: 10,
    args: [USERS, MEASURES, [...USERS]],
    when: measureOf,
    async run(context, user, measure, target) {
      await execute(context.model, measureOf(context, user, measure, target)!);
    },
  }),

  /** The operator gives a grant with all actions, or one that starts with nothing unread. */
  admit: operation({
    weight: 4,
    args: [[...USERS], ["manager", "caughtUp"]],
    when: ({ model }) => model.room?.access === "granted",
    async run(context, user, kind) {
      const options = { isManager: kind === "manager", startsRead: kind === "caughtUp" };
      await execute(context.model, new Commands(context, "operator").grant(user, options));
    },
  }),

  describe: operation({
    weight: 4,
    args: [
      ["title", "receipts"],
      ["on", "off"],
    ],
    when: ({ model }, field) => (field === "title" ? model.room : model.room?.access === "granted"),
    async run(context, field, state) {
      const meta = state === "on" ? { title: `Title ${context.system.step}` } : {};
      const description = field === "title" ? { meta } : { receipts: state === "on" };
      await change(
        context,
        (commands) => commands.describe(description),
        (room) => room.describe(description),
      );
    },
  }),

  /** A brief restriction ends with a jump of the clock. */
  restrict: operation({
    weight: 3,
    args: [USERS, ["on", "briefly", "off"]],
    when: ({ model }, _, state) => model.room && !(state === "briefly" && model.jump),
    async run(context, user, state) {
      const until = { on: ENDS.lasting, briefly: ENDS.brief, off: 0 }[state];
      await change(
        context,
        (commands) => commands.restrict(user, until),
        (room) => room.restrict(user, until),
      );
    },
  }),
};
