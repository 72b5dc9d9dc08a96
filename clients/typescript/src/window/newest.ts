/** Starts a window from the room's copy instead of a page. All items that concern a message follow it, so the end of a log is complete. */
import { RoomkeeperError } from "../errors.js";
import type { RoomCopy } from "../room/copy.js";
import type { OlderPages } from "../room/older.js";
import type { PageQuery } from "../wire.js";
import { MessageRange } from "./range.js";
import type { WindowOptions } from "./types.js";

/** The copy grows by at most this many of its pages. Unlike the pages of a window, they stay on the device. */
const LOADS_MAX = 2;

/** The newest `limit` messages of a live room, or fewer. `undefined` if the window starts elsewhere, or the copy cannot tell. */
export async function newestFromCopy<T>(
  { copy, older }: { readonly copy: RoomCopy<T>; readonly older: OlderPages<T> },
  options: WindowOptions,
  { from, limit }: Pick<PageQuery, "from" | "limit">,
): Promise<MessageRange<T> | undefined> {
  const { log, reader, page } = copy;
  const start = from === "latest" ? Number.POSITIVE_INFINITY : "offset" in from ? from.offset : 0;
  for (let loads = 0; ; loads++) {
    const previous = log.missing()?.[1];
    if (options.ref !== undefined || older.isFilling || !log.start || start < log.start || (previous ?? 0) > log.start) return undefined;
    const range = new MessageRange(options, log, reader);
    range.addLog();
    range.previous = previous;
    const count = range.items.length;
    const first = range.findIndex(({ offset }) => offset >= start);
    // A page around that start would not reach the end.
    if (first >= 0 && count - first > limit / 2) return undefined;
    // Where most items are parts, edits or reactions, a page is smaller than its items.
    const isWorthLoading = limit - count <= (LOADS_MAX - loads) * page && log.last! - log.start < 2 * count;
    if (count >= limit || previous === undefined || !isWorthLoading) {
      range.keepNewest(limit);
      return range;
    }
    try {
      await older.load();
    } catch (error) {
      if (!(error instanceof RoomkeeperError)) throw error;
      // The page that is read instead reports the refusal.
      return undefined;
    }
  }
}
