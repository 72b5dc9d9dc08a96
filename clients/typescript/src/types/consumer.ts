/** The public interface of consumers. */
import type { AccessChange } from "./members.js";
import type { Item, Message } from "./messages.js";
import type { Restore } from "./room.js";
import type { Json } from "./values.js";

/** An edit or a redaction of the message `ref`, as a consumer receives it. */
export type MessageChange<T = Json> = Pick<Message, "id" | "from" | "time"> & { readonly ref: string } & (
    | { readonly kind: "edit"; readonly data: T }
    | { readonly kind: "redaction" }
  );

/** An entry of a room's log. Messages have their first content; edits follow. A gap's `offset` is its `last`. */
export type ConsumedItem<T = Json> = (Item<T> | MessageChange<T> | AccessChange) & { readonly offset: number };

/** Settings of {@link Room.consume}. */
export interface ConsumerOptions {
  /** Number of items that the server sends beyond the last commit; then the loop waits for a commit. 1 to 10,000; default 100. */
  readonly credit?: number;
  /** Called when the room was restored. Items from the offset `from` on were lost, and the loop receives others at their offsets. */
  readonly onRestore?: (restore: Pick<Restore, "from">) => void;
}

/**
 * Iterates once over a room's log, from the item after its cursor. The loop waits while there is no connection. It throws a
 * `RoomkeeperError` if the room is deleted, the server refuses the join, or the connection is `failed` or `signed-out`.
 */
export interface Consumer<T = Json> extends AsyncIterable<ConsumedItem<T>> {
  /**
   * Moves the cursor to `offset`, by default that of the last item received. Resolves when the server has stored it, after reconnecting if
   * necessary. The next consumer of this name receives everything after the cursor again.
   */
  readonly commit: (offset?: number) => Promise<void>;
  /** Ends the loop, also while it waits. So does `Client.close`. */
  readonly close: () => void;
}
