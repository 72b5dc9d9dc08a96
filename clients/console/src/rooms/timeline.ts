import type { AccessChange, Item, Message, Relations, RoomSnapshot } from "@roomkeeper/client";

/** Only the items of a window have relations. */
export type TimelineEntry = (Item & Partial<Relations>) | AccessChange;

/** A room's items and its changes of access, in the order of the log. Unsent messages are last. */
export function toTimeline({ items, accessChanges = [] }: Pick<RoomSnapshot, "items" | "accessChanges">): readonly TimelineEntry[] {
  const place = (entry: TimelineEntry) => (entry.kind === "gap" ? entry.first : entry.offset) || Number.MAX_SAFE_INTEGER;
  return accessChanges.length === 0 ? items : [...items, ...accessChanges].sort((a, b) => place(a) - place(b));
}

/** Who sent a message and when, also if it was redacted. */
export function senderOf(entry: TimelineEntry | undefined): Pick<Message, "from" | "own" | "time"> | undefined {
  return entry?.kind === "message" ? entry : entry?.kind === "gap" ? entry.redacted : undefined;
}

export function timeOf(entry: TimelineEntry | undefined): number | undefined {
  return entry?.kind === "gap" ? entry.redacted?.time : entry?.time;
}

export function describe({ kind, from, user, actions }: AccessChange): string {
  if (kind === "erasure") return `The messages of ${user} were erased`;
  if (kind === "grant") return `${from} granted ${user}: ${actions.join(", ")}`;
  return from === user ? `${user} left` : `${from} removed ${user}`;
}
