/** Names direct conversations. Stored rooms and the Python package depend on every detail: see "Direct conversations" in the README. */
import { createHmac, randomBytes } from "node:crypto";

import { isRefusal, RefusedError } from "./errors.js";
import { type Nodes, ownRoom, pathOfRoom } from "./nodes.js";
import type { Meta } from "./types.js";

export function hashPair(secret: string, user: string, other: string): string {
  // JavaScript's own order is that of UTF-16.
  const pair = [user, other].sort((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
  return createHmac("sha256", secret).update(pair.join("\n")).digest("hex").slice(0, 32);
}

/** Reads the secret from the backend's own room, which the first call creates. A cached one could be wrong after a restore. */
export async function fetchSecret(nodes: Nodes, backendUser: string): Promise<string> {
  const room = ownRoom(backendUser, "direct");
  const path = pathOfRoom(room);
  const read = () => nodes.call<{ meta?: Meta }>({ method: "GET", path });
  const { meta } = await read().catch(async (error: unknown) => {
    if (!isRefusal(error, "not_found")) throw error;
    const body = { meta: { secret: randomBytes(32).toString("hex") }, if_missing: true };
    await nodes.call({ method: "PUT", path, body, isIdempotent: true });
    // Another process may have been first.
    return read();
  });
  const secret = meta?.["secret"];
  if (typeof secret !== "string") {
    throw new RefusedError(409, { code: "conflict", message: `the room ${room} lacks the secret that names direct conversations` });
  }
  return secret;
}
