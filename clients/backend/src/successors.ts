/** Who manages a room after its last manager. The Python package has the same rule. */
import type { Backend } from "./backend.js";
import type { Action, Grant } from "./types.js";

/** Members who may write come first, and among them those who see the most of the room's past. */
function bySeniority(one: Grant, other: Grant): number {
  const isSilenced = ({ actions, restricted_until = 0 }: Grant) => !actions.includes("publish") || restricted_until > Date.now();
  return Number(isSilenced(one)) - Number(isSilenced(other)) || one.since - other.since;
}

/** `candidates` must not be empty. */
export async function appointSuccessor(backend: Backend, room: string, candidates: readonly Grant[]): Promise<void> {
  const { user, actions } = candidates.toSorted(bySeniority)[0]!;
  await backend.grant(room, user, { actions: [...new Set<Action>([...actions, "manage"])] });
}
