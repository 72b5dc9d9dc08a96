/** JSON that rooms refuse: half of a character, as `slice` can leave it, and very deep nesting. */

/** With the flag `u`, a whole pair is one character and does not match. */
const HALF = /\p{Surrogate}/gu;
/** A message has 64 levels, and a part uses two of them. */
const EVENT_DEPTH_MAX = 62;

/** Whether a room accepts this JSON value among a part's `events`. */
export function isStorable(value: unknown, levels = EVENT_DEPTH_MAX): boolean {
  if (typeof value === "string") return value.search(HALF) < 0;
  if (typeof value !== "object" || value === null) return true;
  return levels > 0 && Object.entries(value).every(([key, field]) => isStorable(key) && isStorable(field, levels - 1));
}

/** Reads an entry of `events`, which is JSON text if the room could not store it otherwise. */
export function parseEvent(event: unknown): unknown {
  if (typeof event !== "string") return event;
  try {
    return JSON.parse(event);
  } catch {
    // A service may also send plain text.
    return event;
  }
}

/** A copy with U+FFFD for each half of a character. */
export function withoutHalves(value: unknown): unknown {
  if (typeof value === "string") return value.replace(HALF, "\ufffd");
  if (Array.isArray(value)) return value.map(withoutHalves);
  if (typeof value !== "object" || value === null || Object.getPrototypeOf(value) !== Object.prototype) return value;
  return Object.fromEntries(Object.entries(value).map(([key, field]) => [withoutHalves(key), withoutHalves(field)]));
}
