/** How far a room's members have read. */
import { SUMMARY_VIEW } from "../sync/summaries.js";
import type { Seen } from "../types/conversation.js";
import type { ViewSnapshot } from "../types/room.js";
import type { Json, Readable } from "../types/values.js";
import type { Summary } from "../wire/protocol.js";

/** With `joined`, new messages cause no push. */
const ARGS = { joined: true, seen: true };

export function watchSeen(watch: (view: string, args: Json) => Readable<ViewSnapshot<Summary>>): Readable<Seen> {
  let seen: Seen = {};
  return {
    subscribe: (listener) => watch(SUMMARY_VIEW, ARGS).subscribe(listener),
    getSnapshot: () => {
      const latest = watch(SUMMARY_VIEW, ARGS).getSnapshot().value?.seen ?? {};
      if (JSON.stringify(latest) !== JSON.stringify(seen)) seen = latest;
      return seen;
    },
  };
}
