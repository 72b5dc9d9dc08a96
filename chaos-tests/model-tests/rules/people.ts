/** Blocks, successors and devices. docs/messenger.md and docs/notifications.md have the rules. */
import type { Model } from "../model.js";
import type { Entry, Room, User } from "../state.js";

/** Oldest first. */
export function blockedBy(model: Model, user: User): User[] {
  return model.blocks.get(user)?.users ?? [];
}

export function hasBlocked(model: Model, user: User, other: Entry["author"] | undefined): boolean {
  return blockedBy(model, user).some((blocked) => blocked === other);
}

/** The messages that count, notify and show as a preview. Pages and searches still have the others. */
export function unblockedMessages(model: Model, user: User, isExempt?: boolean): Entry[] {
  return model.messages(user, isExempt).filter(({ author }) => !hasBlocked(model, user, author));
}

/** Whether the room is a pair, with two grants and no manager, and the other member has blocked this one. */
export function isBlockedInPair(model: Model, user: User): boolean {
  const members = [...(model.room?.grants.keys() ?? [])];
  if (members.length !== 2 || !members.includes(user) || model.managers().length > 0) return false;
  return members.some((member) => hasBlocked(model, member, user));
}

/** Who follows a manager that has just lost their grant: of the members who may write, the one who sees the most. */
export function successorIn({ grants, restrictions, hasOperator }: Room): User | undefined {
  if (hasOperator || [...grants.values()].some(({ isManager }) => isManager)) return undefined;
  const since = (user: User): number => grants.get(user)!.start.since;
  const bySeniority = (one: User, other: User): number =>
    Number(restrictions.has(one)) - Number(restrictions.has(other)) || since(one) - since(other);
  return [...grants.keys()].sort().sort(bySeniority)[0];
}

/** Whether leaving deletes the room. */
export function managesAlone(model: Model, user: User): boolean {
  return model.room?.grants.get(user)?.isManager === true && model.members().length === 1;
}

/** How many of the user's registrations for pushes precede the revocation of their tokens. */
export function endedRegistrations(model: Model, user: User): number {
  return model.registrations[user].filter(({ time }) => time < (model.signOuts.get(user) ?? 0)).length;
}

/** How many of them a backend ends that gets this `valid_from`. */
export function registrationsBefore(model: Model, user: User, validFromMs = 0): number {
  return model.registrations[user].filter(({ wallMs }) => wallMs < validFromMs).length;
}
