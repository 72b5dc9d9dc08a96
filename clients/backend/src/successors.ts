/** Who manages a room after its last manager. The Python package has the same rule. */
import type { Backend } from "./backend.js";
import type { Action, Grant } from "./types.js";

export type Eligibility = (user: string) => Promise<boolean>;

/** Members who may write come first, and among them those who see the most of the room's past. */
function bySeniority(one: Grant, other: Grant): number {
  const isSilenced = ({ actions, restricted_until = 0 }: Grant) => !actions.includes("publish") || restricted_until > Date.now();
  return Number(isSilenced(one)) - Number(isSilenced(other)) || one.since - other.since;
}

/** Returns false if no candidate is eligible. */
export async function appointSuccessor(
  backend: Backend,
  room: string,
  candidates: readonly Grant[],
  isEligible: Eligibility = async () => true,
): Promise<boolean> {
  for (const { user, actions } of candidates.toSorted(bySeniority)) {
    if (!(await isEligible(user))) continue;
    await backend.grant(room, user, { actions: [...new Set<Action>([...actions, "manage"])] });
    return true;
  }
  return false;
}
