/**
 * A tab whose disk fails sends its edits from memory, ahead of earlier ones that it cannot read. Those would later restore an outdated
 * text, so they are dropped. A later edit that was refused, or lost with its tab, drops nothing.
 */

import { follow } from "../base/uuid.js";
import { refOf } from "./changes.js";
import type { Group } from "./group.js";
import type { RecentIds } from "./local.js";
import type { Transaction } from "./transaction.js";

export class OvertakingEdits {
  /** @param recent has the id of each edit and that of its message, with a space between them */
  constructor(private readonly recent: RecentIds) {}

  /** Remembers the edits among these groups, which the server has stored without the disk's knowledge. */
  add(groups: readonly Group[]): void {
    this.recent.add(groups.filter(isEdit).map((edit) => `${edit.id} ${refOf(edit)}`));
  }

  /** Makes the id of a new edit of this message sort after the known ones, even if the clock was set back. */
  follow(ref: string): void {
    follow(this.#lastByMessage().get(ref) ?? "");
  }

  dropOvertaken(outbox: Transaction, room: string): void {
    const edits = outbox.of(room).filter(isEdit);
    if (edits.length === 0) return;
    const last = this.#lastByMessage();
    const isEarlier = (edit: Group) => edit.id < (last.get(refOf(edit)) ?? "");
    // The server may have stored an open attempt, and would then skip its repetition behind the earlier edit.
    for (const edit of edits) if (edit.tried !== undefined && !edit.ended && !isEarlier(edit)) last.set(refOf(edit), edit.id);
    outbox.takeBack(edits.filter(isEarlier));
  }

  clear(): void {
    this.recent.clear();
  }

  #lastByMessage(): Map<string, string> {
    const last = new Map<string, string>();
    for (const entry of [...this.recent.read()].sort()) {
      const [id, ref] = String(entry).split(" ");
      if (id && ref) last.set(ref, id);
    }
    return last;
  }
}

function isEdit({ action }: Group): boolean {
  return action === "edit";
}
