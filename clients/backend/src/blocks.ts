/**
 * Blocks. A user's list is the only message of their own room `~USER:blocks`, which their devices read too. The grants of direct
 * conversations follow that list. Stored rooms, the client and the Python package depend on both formats: see docs/messenger.md.
 */
import { v7 as uuid } from "uuid";

import { isRefusal, RefusedError } from "./errors.js";
import { type Nodes, ownRoom, pathOfRoom } from "./nodes.js";
import type { Action, Item } from "./types.js";

const NAME_BYTES_MAX = 128;
const ATTEMPTS_MAX = 20;

/** `next` is the offset that the next list must get. */
export async function readBlocks(nodes: Nodes, user: string): Promise<{ users: string[]; next: number }> {
  const none = { users: [], next: 1 };
  const room = ownRoom(user, "blocks");
  if (Buffer.byteLength(room) > NAME_BYTES_MAX) return none;
  try {
    const path = `${pathOfRoom(room)}/messages?last=1`;
    const { items, next } = await nodes.call<{ items: Item<{ users?: unknown } | null>[]; next: number }>({
      as: { user },
      method: "GET",
      path,
    });
    // The user can write anything there.
    const users = items[0]?.data?.users;
    return { users: Array.isArray(users) ? users.filter((each) => typeof each === "string") : [], next };
  } catch (error) {
    if (isRefusal(error, "not_found")) return none;
    throw error;
  }
}

/** Replaces the list only if nobody else has, so that concurrent calls lose no block. */
export async function writeBlock(nodes: Nodes, user: string, other: string, isBlocked: boolean): Promise<void> {
  const path = pathOfRoom(ownRoom(user, "blocks"));
  await nodes.call({ as: { user }, method: "PUT", path, body: { if_missing: true }, isIdempotent: true });
  // A device that joins the room creates it without a limit.
  await nodes.call({ as: { user }, method: "PATCH", path, body: { options: { retain_messages: 1 } }, isIdempotent: true });
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const { users, next } = await readBlocks(nodes, user);
    if (users.includes(other) === isBlocked) return;
    const data = { users: isBlocked ? [...users, other] : users.filter((each) => each !== other) };
    const body = { messages: [{ id: uuid(), data, unread: false }], expect: next };
    try {
      await nodes.call({ as: { user }, method: "POST", path: `${path}/messages`, body, isIdempotent: true });
      return;
    } catch (error) {
      if (!isRefusal(error, "conflict")) throw error;
    }
  }
  throw new RefusedError(409, { code: "conflict", message: `other calls keep changing the blocks of ${user}: try again` });
}

/**
 * A block exchanges `publish` for `create`, which allows nothing in a room that exists. That mark tells it apart from a grant that a
 * moderator has made read-only. Restrictions stay free for moderators too. Returns `actions` itself if they are right.
 */
export function actionsUnderBlock(actions: readonly Action[], isBlocked: boolean): readonly Action[] {
  const isChanged = isBlocked ? actions.includes("publish") : actions.includes("create") && !actions.includes("publish");
  if (!isChanged) return actions;
  // A manager could undo the block.
  const kept = actions.filter((action) => action !== "publish" && action !== "create" && action !== "manage");
  return [...kept, isBlocked ? "create" : "publish"];
}
