/** Derives the rounds from the seed. A round impairs at most one node, and one path and one tab of a device, so progress stays possible. */
import type { Transport } from "../../src/index.js";
import { CONNECTION_FAULTS, type FaultName, NODE_FAULTS, TAB_FAULTS } from "./faults.js";
import type { Random } from "./random.js";

const ANY: readonly Transport[] = ["websocket", "sse", "poll"];

/** The transports that each tab of each user may use. */
export const TABS: Record<string, readonly (readonly Transport[])[]> = {
  ann: [ANY, ["websocket"]],
  bob: [ANY, ["sse"]],
  eve: [ANY, ["poll"]],
};
export const USERS = Object.keys(TABS);

export interface PlannedFault {
  readonly name: FaultName;
  readonly user: string;
  /** An index, or the tab that sends for the device. */
  readonly tab: number | "sender";
}

export interface Round {
  readonly faults: readonly PlannedFault[];
  /** How many random actions each user adds while the faults last, at most. */
  readonly actions: number;
  /** Ends the faults after this time, perhaps in the middle of a failover, instead of waiting for progress. */
  readonly healAfterMs?: number | undefined;
}

const OPENING: readonly (readonly FaultName[])[] = [
  ["kill node", "reload tab", "close tab"],
  ["freeze node", "pause tab"],
  ["silence up", "silence down", "freeze tab"],
  ["cut off node"],
  ["slow node"],
];

/** The rounds of the short run, with which every run begins. The faults of a round hit different devices. */
export function planOpening(random: Random): Round[] {
  return OPENING.map((names) => {
    const users = random.shuffle(USERS);
    return { faults: names.map((name, at) => ({ name, user: users[at]!, tab: name in TAB_FAULTS ? "sender" : 0 })), actions: 3 };
  });
}

/** Omits faults, to search beyond a known bug. The seed's other faults stay the same. */
export function without(names: readonly string[], round: Round): Round {
  return { ...round, faults: round.faults.filter(({ name }) => !names.includes(name)) };
}

export function planRound(random: Random): Round {
  const groups = random.shuffle([NODE_FAULTS, CONNECTION_FAULTS, TAB_FAULTS]).slice(0, random.pick([1, 1, 2, 2, 3]));
  const faults = groups.map((group) => ({
    name: random.pick(Object.keys(group) as FaultName[]),
    user: random.pick(USERS),
    tab: random.pick([0, 1, "sender"] as const),
  }));
  return { faults, actions: random.below(20), healAfterMs: random.below(4) === 0 ? random.below(8_000) : undefined };
}
