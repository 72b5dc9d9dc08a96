/** Finds in a joined room's log what its summary has as `last`, so that the server need not send that message again. */
import type { Log } from "../sync/log.js";
import { ABANDONED_MS, toCurrent, withItem } from "../window/current.js";
import type { Current } from "../wire/protocol.js";
import { isCounted, roleOf } from "../wire/roles.js";

/** As many as a summary has. */
const PARTS_MAX = 32;

/** `undefined` if the log lacks that message, or some items after it. */
export function previewOf(log: Log<unknown>, now: number): Current | undefined {
  const row = log.findLast((row) => isCounted(row) && !log.isBlocked(row));
  if (!row || row.offset < log.first || row.offset < (log.missing()?.[1] ?? 0)) return undefined;
  const later = log.rows(row.offset + 1).filter((item) => item.ref === row.id && roleOf(item) !== "reaction");
  let message = toCurrent(row);
  let grown = row.time;
  for (const item of later) {
    message = withItem(message, item, () => false, log.mayBeUnread(item));
    if (message.parts) message.parts = message.parts.slice(0, PARTS_MAX);
    if (item.stream) grown = item.time;
  }
  return message.progress === "streaming" && grown + ABANDONED_MS <= now ? { ...message, progress: "abandoned" } : message;
}
