/** Checks what the application sends, before it enters the outbox. */
import { toJson } from "./json.js";
import type { Draft } from "./queue.js";
import type { SendOptions } from "./types.js";

export function toMessages(data: readonly unknown[], options?: SendOptions): Draft["messages"] {
  if (!Array.isArray(data)) throw new TypeError("data: expected an array of messages");
  const { ref, unread } = options ?? {};
  const attributes = { ...(ref !== undefined && { ref: toId(ref, "ref") }), ...(unread === false && { unread }) };
  return Array.from(data, (one, at) => ({ data: toJson(one, data.length === 1 ? "data" : `data[${at}]`), ...attributes }));
}

export function toChange(action: "edit" | "redact", id: string, data: unknown): Draft {
  return { action, messages: [{ ref: toId(id, "id"), data: toJson(data, "data") }] };
}

export function toId(id: unknown, name: string): string {
  if (typeof id === "string" && /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i.test(id)) return id.toLowerCase();
  throw new TypeError(`${name}: ${typeof id === "string" ? JSON.stringify(id) : `this ${typeof id}`} is not a UUID; pass a message's id`);
}
