/** Reads what the token callback returned. Only a node can tell whether a token is valid. */
import { RoomkeeperError } from "../types/errors.js";

/** The characters of a bearer token (RFC 6750, section 2.1). The length is far above what nodes accept, and below a frame's limit. */
const BEARER = /^[\w.~+/=-]{1,65536}$/;

/**
 * Why there is no token. `threw`: the callback failed, as it does offline. `unusable`: it hangs, was not called, or returned something else.
 * `signed-out`: nobody is signed in, or the token was refused.
 */
export type NoToken = "threw" | "unusable" | "signed-out";

/** Whom a token claims to be for. */
export interface Claim {
  /** Equal for all tokens of one user. It is stored, so it must not be a credential. */
  readonly login: string;
  /** The subject. It is the user's name, unless the token is an identity provider's. */
  readonly user?: string;
}

/** Returns the token without surrounding white space, or an error that describes the value without repeating it. */
export function parseToken(value: unknown): string | RoomkeeperError {
  const text = typeof value === "string" ? value.trim() : undefined;
  if (text !== undefined && BEARER.test(text)) return text;
  return new RoomkeeperError("client_token", `the token callback returned ${describe(text ?? value)} instead of a token`, true);
}

function describe(value: unknown): string {
  if (typeof value !== "string") return value == null ? String(value) : `a value of type ${typeof value}`;
  if (value === "") return "an empty string";
  return value.startsWith("<") ? "an HTML page" : /^[{["]/.test(value) ? "JSON" : `a text of ${value.length} characters`;
}

/** `undefined` if the token is neither a JWT nor a session's token. */
export function claimOf(token: string | undefined): Claim | undefined {
  if (token?.startsWith("rks_")) return { login: `session ${token.slice(-12)}` };
  try {
    const payload = atob(token!.split(".")[1]!.replaceAll("-", "+").replaceAll("_", "/"));
    const text = new TextDecoder().decode(Uint8Array.from(payload, (byte) => byte.charCodeAt(0)));
    const { iss, sub } = JSON.parse(text) as { iss?: unknown; sub?: unknown };
    return typeof sub === "string" ? { login: JSON.stringify(["token", iss, sub]), user: sub } : undefined;
  } catch {
    return undefined;
  }
}
