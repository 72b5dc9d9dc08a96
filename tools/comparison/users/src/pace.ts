/** Performs actions on a schedule, whatever the servers do. */
import { setTimeout as sleep, setImmediate as yieldToEvents } from "node:timers/promises";
import { Random } from "./util.js";

const MOMENTS_PER_SLOT = 1_000;

/** Time is divided into slots of equal length. */
export interface Pace {
  readonly slotMs: number;
  /** Whether to end, instead of starting a slot this long after the first. */
  readonly isOver: (elapsedMs: number) => boolean;
}

/** Gets the time at which it was due. */
export type Action = (dueAt: number) => void;

export function steadyPace(perSecond: number, durationMs: number): Pace {
  return { slotMs: 1_000 / perSecond, isOver: (elapsedMs) => elapsedMs >= durationMs };
}

/** Performs each action at a random moment of its slot. Actions that coincided would share the servers' work, as real users' seldom do. */
export async function perform({ slotMs, isOver }: Pace, actionsOf: (slot: number) => readonly Action[]): Promise<void> {
  const random = new Random();
  const began = performance.now();
  for (let slot = 0; !isOver(slot * slotMs); slot++) {
    const timed = actionsOf(slot).map((action) => ({
      action,
      dueAt: began + (slot + random.below(MOMENTS_PER_SLOT) / MOMENTS_PER_SLOT) * slotMs,
    }));
    // A schedule that is behind must still let the users receive.
    await yieldToEvents();
    for (const { action, dueAt } of timed.sort((one, other) => one.dueAt - other.dueAt)) {
      const waitMs = dueAt - performance.now();
      if (waitMs > 0) await sleep(waitMs);
      action(dueAt);
    }
  }
}
