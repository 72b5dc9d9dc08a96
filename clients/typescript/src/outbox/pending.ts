/** Shows own edits and redactions before the room has delivered them. */

import type { Item, Message, UnsentMessage } from "../types/messages.js";
import { gap, type Row } from "../wire/rows.js";

/** A room's undelivered writes. */
export interface Undelivered<T> {
  /** The writes that are not edits or redactions, in order. */
  readonly items: readonly Item<T>[];
  readonly acked: readonly Row[];
  readonly unsent: readonly UnsentMessage[];
}

/**
 * Applies edits that the server has acked, then the edits and redactions in the outbox, to the messages that they name. A refused change
 * is only reported, which rolls it back.
 */
export function withChanges<T>(items: readonly Item<T>[], acked: readonly Row[], unsent: readonly UnsentMessage[]): readonly Item<T>[] {
  const edits = new Map(acked.filter(({ kind, redacted }) => kind === "edit" && !redacted).map((row) => [row.ref, row]));
  const changes = new Map<string | undefined, UnsentMessage[]>();
  for (const change of unsent) if (change.action) changes.set(change.ref, [...(changes.get(change.ref) ?? []), change]);
  if (edits.size + changes.size === 0) return items;
  return items.map((item) => {
    if (item.kind !== "message") return item;
    const edit = edits.get(item.id);
    const edited = edit ? { ...item, data: edit.content as T, edited: edit.time } : item;
    return changes.get(item.id)?.reduce(apply<T>, edited) ?? edited;
  });
}

function apply<T>(item: Item<T>, change: UnsentMessage): Item<T> {
  if (item.kind !== "message") return item;
  if (change.state === "refused" || change.state === "uncertain") return { ...item, change };
  if (change.action === "edit") return { ...item, data: change.data as T, edited: change.time, change };
  const { id, from, own, time, ref, offset = 0 }: Message<T> = item;
  return { ...gap("unreadable", offset, offset), id, redacted: { from, own, time }, ...(ref !== undefined && { ref }), change };
}
