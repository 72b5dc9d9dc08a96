/** The erasures of the admin API. */
import { setTimeout as sleep } from "node:timers/promises";

import { isRefusal, UnavailableError } from "./errors.js";
import type { Nodes } from "./nodes.js";

/** The default of `roomkeeper user erase`. */
const REVOKE_FOR_MS = 365 * 86_400_000;
const POLL_MS = 500;

const pathOf = (user: string): string => `/v1/erasures/~${encodeURIComponent(user)}`;

export async function beginErasure(admin: Nodes, user: string): Promise<void> {
  await admin.call({ method: "POST", path: pathOf(user), body: { revoke_for_ms: REVOKE_FOR_MS }, isIdempotent: true });
}

/** A running erasure does not return to the shards that it has passed, so it would miss what the user has written since. */
export async function waitForErasure(admin: Nodes, user: string, timeoutMs: number): Promise<void> {
  const deadline = performance.now() + timeoutMs;
  while ((await erasureOf(admin, user)) === "running") {
    if (performance.now() >= deadline) throw new UnavailableError("an earlier erasure of this user is still running; try again later");
    await sleep(POLL_MS);
  }
}

/** The state of the user's latest erasure. */
export async function erasureOf(admin: Nodes, user: string): Promise<"none" | "running" | "finished"> {
  try {
    const { finished } = await admin.call<{ finished: number | null }>({ method: "GET", path: pathOf(user) });
    return finished === null ? "running" : "finished";
  } catch (error) {
    if (!isRefusal(error, "http_404")) throw error;
    return "none";
  }
}
