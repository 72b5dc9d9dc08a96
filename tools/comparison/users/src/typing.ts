/** People type for much longer than a measurement lasts. */
import { type Action, type Pace, perform } from "./pace.js";

export const TEXT_LENGTH = 80;
/** 40 words a minute. */
export const KEYSTROKE_MS = 300;
export const TYPING_MS = TEXT_LENGTH * KEYSTROKE_MS;
/** The shortest time between two signals, as in clients/ui/src/composer/typing.tsx. */
export const TYPING_INTERVAL_MS = 8_000;

/** A message that somebody is typing. */
export interface Draft {
  readonly signalTyping: () => void;
  readonly send: Action;
}

/** How long before a message its typing signals are sent, if a keystroke sends one unless the last is more recent than this. */
export function signalLeads(intervalMs: number): number[] {
  const gapMs = Math.ceil(intervalMs / KEYSTROKE_MS) * KEYSTROKE_MS;
  return Array.from({ length: Math.ceil(TYPING_MS / gapMs) }, (_, index) => TYPING_MS - index * gapMs);
}

/**
 * Sends one draft in each slot, and the typing signals of later ones. The traffic is thus a cut from a longer chat: its first messages
 * were typed before it began, and its last drafts are never sent. Each message comes with as many signals as in that chat.
 */
export function typeAndSend(pace: Pace, leadsMs: readonly number[], draftOf: (slot: number) => Draft): Promise<void> {
  return perform(pace, (slot) => {
    const signals = leadsMs.map((leadMs) => draftOf(slot + Math.ceil(leadMs / pace.slotMs)).signalTyping);
    return [...signals, draftOf(slot).send];
  });
}
