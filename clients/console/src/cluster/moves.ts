import type { ShardMove } from "../api.js";
import { count } from "../ui/numbers.js";
import { exactly } from "../ui/time.js";

/** Says how many shards left this node for load or disk space, and why the last one did. */
export function describeRelief(node: number, moves: readonly ShardMove[]): string | undefined {
  const own = moves.filter((move) => move.from === node).toSorted((a, b) => b.at - a.at);
  const [last] = own;
  return (
    last && `Gave up ${count(own.length, "shard")}. s${last.shard} went to n${last.to} on ${exactly(last.at)}, because ${last.reason}.`
  );
}
