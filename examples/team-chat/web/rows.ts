/** Folds a room's log into the rows that the page shows. The SDK has already applied edits and redactions. */
import type { AccessChange, Message, RoomSnapshot } from "@roomkeeper/client";

import { BACKEND, BOT, type Entry } from "../app/model.ts";

export interface Row {
  kind: "text" | "deleted" | "notice" | "streaming" | "answer";
  id: string;
  from: string;
  time: number;
  text: string;
  /** Unsent messages are last. */
  offset: number;
  message?: Message<Entry>;
  /** Why the bot's answer is incomplete. */
  note?: string | undefined;
  /** The users, by emoji. */
  reactions?: Map<string, Set<string>>;
}

const UNSENT = Number.MAX_SAFE_INTEGER;

const NOTES: Record<string, string> = {
  cancelled: "The answer was stopped.",
  interrupted: "The answer was interrupted. Ask again.",
};

function describe({ kind, from, user, actions }: AccessChange): string {
  if (kind === "erasure") return `The messages of ${user} were erased`;
  if (kind === "revocation") return from === user ? `${user} left` : `${from} removed ${user}`;
  if (actions.includes("manage")) return from === BACKEND ? `${user} created the channel` : `${from} made ${user} a manager`;
  return from === BACKEND ? `${user} joined` : `${from} added ${user}`;
}

export function rowsOf({ items, accessChanges = [] }: Pick<RoomSnapshot<Entry>, "items" | "accessChanges">): Row[] {
  const rows = new Map<string, Row>();
  for (const item of items) {
    if (item.kind === "gap") {
      const { id, redacted, first } = item;
      if (redacted) rows.set(id, { ...redacted, kind: "deleted", id, text: "This message was deleted", offset: first || UNSENT });
      continue;
    }
    const { id, from, time, data, ref = "", offset = UNSENT } = item;
    if (data.type === "say") rows.set(id, { kind: "text", id, from, time, offset, text: data.text, message: item, reactions: new Map() });
    if (data.type === "delta" || data.type === "answered") {
      // A call's first delta is empty. Without it, the start of the answer is not loaded.
      const row = rows.get(data.call) ?? { id: data.call, from: BOT, time, offset, text: data.text ? "…" : "" };
      if (data.type === "delta") rows.set(row.id, { ...row, kind: "streaming", text: row.text + data.text });
      else {
        const note =
          data.error && (NOTES[data.error] ?? `The bot failed (${data.error === "status" ? `HTTP ${data.status}` : data.error}).`);
        // A server that does not stream sends its whole answer as the body.
        const text = String(data.text || data.body?.choices?.[0]?.message?.content || "");
        rows.set(row.id, { ...row, kind: "answer", text, note });
      }
    }
    if (data.type === "react" && item.state !== "refused") {
      const reactions = rows.get(ref)?.reactions;
      const users = reactions?.get(data.emoji) ?? new Set();
      users[data.isOn ? "add" : "delete"](from);
      if (users.size > 0) reactions?.set(data.emoji, users);
      else reactions?.delete(data.emoji);
    }
  }
  for (const change of accessChanges) rows.set(change.id, { ...change, kind: "notice", text: describe(change) });
  return [...rows.values()].sort((one, other) => one.offset - other.offset);
}
