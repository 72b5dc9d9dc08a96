/** Compares the requests of the notifying webhook with the model. */
import assert from "node:assert/strict";
import { assertSame } from "./assertions.js";
import { readCursors } from "./conversation.js";
import { type Model, USERS } from "./model.js";
import { type Debt, isAsStrong } from "./notifications.js";
import type { Push } from "./system/notifier.js";
import type { System } from "./system/system.js";

export function observeNotifications(model: Model, system: System): void {
  if (system.isConversation) model.notifications.observe(model, USERS, system);
}

async function learnPositions(model: Model, system: System): Promise<void> {
  const cursors = await readCursors(model, system);
  model.notifications.learnPositions(model, [...cursors.keys()], (user, { text, ref, isInThread }) => {
    const { room, threads } = cursors.get(user)!;
    return system.offsets.get(text)! <= (isInThread ? threads.get(ref!)! : room);
  });
  observeNotifications(model, system);
}

/** Fails on a notification that no state has justified. After an outage, the states before its end justify none. */
export async function checkPushes(model: Model, system: System): Promise<void> {
  const { notifications, room } = model;
  const { notifier } = system;
  if (room) notifications.lives.set(system.life, room.began);
  const endsOutage = system.step >= (notifier.outageEnd ?? Infinity);
  for (const push of notifier.pushes.slice(notifier.checked)) {
    const [message = "event" as const] = [...system.ids].find(([, id]) => id === push.id) ?? [];
    const isAllowed = push.id !== undefined && notifications.allows({ ...push, life: notifications.lives.get(push.life), message });
    assert(isAllowed, `a notification is wrong: ${JSON.stringify(push)}, about ${message}`);
  }
  notifier.checked = notifier.pushes.length;
  if (endsOutage) notifications.forgetPastStates();
  await learnPositions(model, system);
  if (endsOutage) notifier.endOutage();
}

/** Ends an outage, and waits for every notification that is owed. */
export async function awaitPushes(model: Model, system: System): Promise<void> {
  const { notifier } = system;
  notifier.outageEnd &&= system.step;
  await checkPushes(model, system);
  const pays = (debt: Debt, { life, user, reason, step }: Push) =>
    life === system.life && user === debt.user && step >= debt.step && isAsStrong(reason, debt.reason);
  await system.until(async () => {
    // A read mark may still have been on its way.
    await learnPositions(model, system);
    const open = model.notifications.debts.filter((debt) => !notifier.pushes.some((push) => pays(debt, push)));
    assertSame(open, [], "a user is not notified: the webhook owes");
  });
}
