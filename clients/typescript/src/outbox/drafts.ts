/** Checks what the application sends, before it enters the outbox. */

import { toJson } from "../base/json.js";
import type { Mentions } from "../types/conversation.js";
import type { SendOptions } from "../types/messages.js";
import type { Draft } from "./queue.js";

export function toMessages(data: readonly unknown[], options?: SendOptions): Draft["messages"] {
  if (!Array.isArray(data)) throw new TypeError("data: expected an array of messages");
  const { ref, unread, thread } = options ?? {};
  const mentions = toMentions(options?.mentions ?? {});
  if (thread && ref === undefined) throw new TypeError("thread: only a reply has a thread; pass its root's id as ref");
  if ((thread || mentions) && unread === false) throw new TypeError("unread: cannot be false in a message with mentions or thread");
  if (options?.files?.length && ref !== undefined && unread === false) throw new TypeError("files: a reaction cannot have files");
  const attributes = {
    ...(ref !== undefined && { ref: toId(ref, "ref") }),
    ...(unread === false && { unread }),
    ...(mentions && { mentions }),
    ...(thread && { thread }),
  };
  return Array.from(data, (one, at) => ({ data: toJson(one, data.length === 1 ? "data" : `data[${at}]`), ...attributes }));
}

/** Returns `undefined` if nobody is mentioned. */
function toMentions(mentions: Mentions): Mentions | undefined {
  const { users = [], all = false, ...others } = mentions;
  const isValid = Array.isArray(users) && users.every((user) => typeof user === "string") && typeof all === "boolean";
  if (!isValid || Object.keys(others).length > 0) throw new TypeError('mentions: expected { users: ["bob"] } or { all: true }');
  return users.length > 0 || all ? { ...(users.length > 0 && { users: [...new Set(users)] }), ...(all && { all }) } : undefined;
}

export function toChange(action: "edit" | "redact", id: string, data: unknown): Draft {
  return { action, messages: [{ ref: toId(id, "id"), data: toJson(data, "data") }] };
}

export function toId(id: unknown, name: string, of = "message"): string {
  if (typeof id === "string" && /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i.test(id)) return id.toLowerCase();
  throw new TypeError(`${name}: ${typeof id === "string" ? JSON.stringify(id) : `this ${typeof id}`} is not a UUID; pass a ${of}'s id`);
}
