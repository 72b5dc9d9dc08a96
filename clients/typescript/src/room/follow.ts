import type { Connection } from "../connection/connection.js";
import type { RoomCopy } from "../sync/copy.js";
import type { Subscription } from "../sync/subscription.js";
import type { Item } from "../types/messages.js";
import type { RoomSnapshot } from "../types/room.js";
import type { Readable } from "../types/values.js";

/** Yields the messages and gaps that a room receives once it is live. After a restore, it continues at the first replaced offset. */
export async function* follow<T>(
  store: Readable<RoomSnapshot<T>>,
  copy: RoomCopy<T>,
  subscription: Subscription<T>,
  connection: Connection,
): AsyncGenerator<Item<T>, never, void> {
  let wake = () => {};
  let last: number | undefined;
  let { restored } = copy;
  const rewind = () => {
    if (copy.restored && copy.restored !== restored && last !== undefined) last = Math.min(last, copy.restored.from - 1);
    restored = copy.restored;
  };
  const stop = store.subscribe(() => {
    rewind();
    wake();
  });
  try {
    for (;;) {
      const changed = new Promise<void>((resolve) => (wake = resolve));
      const { status, error } = subscription;
      if (status === "failed" || status === "deleted") throw error;
      if (status === "live") last ??= copy.log.last ?? 0;
      const { resets } = copy;
      for (const item of last === undefined ? [] : copy.log.items(last + 1)) {
        if (resets !== copy.resets) break;
        last = item.kind === "gap" ? item.last : item.offset!;
        yield item;
      }
      // A rejection would crash programs that close their client at exit. The type stays, so that `next().value` is an item.
      if (connection.isClosed) return undefined as never;
      if (connection.failure) throw connection.failure;
      await changed;
    }
  } finally {
    stop();
  }
}
