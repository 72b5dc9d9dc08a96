import type { ClusterEvent } from "../api.js";
import { entryKey, type ToldBy } from "../use-journal.js";

/** Events of one kind within this time are shown as one. */
const TOGETHER_MS = 3_000;

export type NodeEvent = ToldBy<ClusterEvent>;

/** Events that are one to a reader: the same thing that happened to several shards at once, or that several nodes told. */
export interface EventGroup {
  readonly key: string;
  readonly first: NodeEvent;
  readonly shards: readonly number[];
  /** The longest that one of them took. */
  readonly duration: number | undefined;
}

/** Puts together what belongs together. `events` and the result begin with the latest. */
export function group(events: readonly NodeEvent[]): readonly EventGroup[] {
  const groups: { key: string; first: NodeEvent; shards: Set<number>; duration: number | undefined }[] = [];
  for (const event of events) {
    const isSame = ({ first }: { first: NodeEvent }) =>
      first.at_ms - event.at_ms < TOGETHER_MS &&
      first.kind === event.kind &&
      first.from === event.from &&
      first.to === event.to &&
      first.reason === event.reason;
    // What belongs together may have other events between.
    const same = groups.slice(-8).find(isSame);
    const target = same ?? {
      key: entryKey(event),
      first: event,
      shards: new Set<number>(),
      duration: undefined as number | undefined,
    };
    if (event.shard !== undefined) {
      target.shards.add(event.shard);
    }
    if (event.duration_ms !== undefined) {
      target.duration = Math.max(target.duration ?? 0, event.duration_ms);
    }
    if (!same) {
      groups.push(target);
    }
  }
  return groups.map((one) => ({ ...one, shards: [...one.shards].sort((a, b) => a - b) }));
}
