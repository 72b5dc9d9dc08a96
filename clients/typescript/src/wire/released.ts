/** A node of release 0.6 sends no `cause`. The SDK deletes or repairs data after these three, so it finds them by that release's messages. */
import type { ErrorCause } from "../types/errors.js";

export function releasedCause(code: string, message: string): ErrorCause | undefined {
  if (code === "unauthorized" && /(it|the token) was revoked/.test(message)) return "token_revoked";
  if (code === "forbidden" && message.startsWith("no grant")) return "no_grant";
  if (code === "not_found" && message.startsWith("no upload ")) return "no_upload";
  return undefined;
}
