/** Tells a room's copy what retention has trimmed, for as long as a window needs to know. */
import type { RoomCopy } from "../sync/copy.js";
import { SUMMARY_VIEW } from "../sync/summaries.js";
import type { ViewSnapshot } from "../types/room.js";
import type { Json, Readable, Unsubscribe } from "../types/values.js";
import type { Summary } from "../wire/protocol.js";

/**
 * A joined room's summary is pushed for trims only above its cursor. Nothing moves this consumer's cursor, so its summary is pushed for
 * every trim, and still not for new items.
 */
const ARGS = { consumer: "sdk:window", joined: true };

/** The parts of a room that this needs. */
export interface TrimmedRoom<T> {
  readonly copy: RoomCopy<T>;
  readonly watch: (view: string, args: Json) => Readable<ViewSnapshot<Summary>>;
  readonly changed: () => void;
}

export function watchTrims<T>({ copy, watch, changed }: TrimmedRoom<T>): Unsubscribe {
  const summary = watch(SUMMARY_VIEW, ARGS);
  return summary.subscribe(() => {
    const { status, value } = summary.getSnapshot();
    if (status !== "live" || !value || value.life !== copy.meta.life || value.first <= copy.log.first) return;
    copy.log.first = value.first;
    changed();
  });
}
