/** The erasures of the admin API. */
import { setTimeout as sleep } from "node:timers/promises";

import { isRefusal, UnavailableError } from "./errors.js";
import type { Caller, Nodes } from "./nodes.js";
import { encodeUser } from "./users.js";

/** The default of `roomkeeper user erase`. */
const REVOKE_FOR_MS = 365 * 86_400_000;
const POLL_MS = 500;
const ADMIN: Caller = { scopes: {}, role: "admin" };

/** Waits for an earlier erasure first. That one does not return to the shards that it has passed, so it would miss newer messages. */
export async function beginErasure(admin: Nodes, user: string, timeoutMs: number): Promise<void> {
  const path = `/v1/erasures/~${encodeUser(user)}`;
  const deadline = performance.now() + timeoutMs;
  while (await isRunning(admin, path)) {
    if (performance.now() >= deadline) throw new UnavailableError("an earlier erasure of this user is still running; try again later");
    await sleep(POLL_MS);
  }
  const body = { revoke_for_ms: REVOKE_FOR_MS, delete_empty_groups: true };
  await admin.call({ method: "POST", path, body, isIdempotent: true, as: ADMIN });
}

async function isRunning(admin: Nodes, path: string): Promise<boolean> {
  try {
    const { finished } = await admin.call<{ finished: number | null }>({ method: "GET", path, as: ADMIN });
    return finished === null;
  } catch (error) {
    if (!isRefusal(error, "http_404")) throw error;
    return false;
  }
}
