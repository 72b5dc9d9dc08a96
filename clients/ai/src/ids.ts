/** Ids on which all clients agree, so that the room can refuse all messages with that id but the first. */

/** The parameters of 128-bit FNV-1a. Pages without HTTPS have no `crypto.subtle`. */
const OFFSET_BASIS = 0x6c62272e07bb014262b821756295c58dn;
const PRIME = (1n << 88n) + 0x13bn;

/** The UUID, of version 8, of what follows the request `request`. Later releases must derive the same. */
export function idAfter(request: string, what: "answer" | "continuation" | "tools"): string {
  let hash = OFFSET_BASIS;
  for (const byte of new TextEncoder().encode(`${what} ${request}`)) hash = BigInt.asUintN(128, (hash ^ BigInt(byte)) * PRIME);
  const hex = hash.toString(16).padStart(32, "0");
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-8${hex.slice(13, 16)}-8${hex.slice(17, 20)}-${hex.slice(20)}`;
}

/** Tells one attempt to claim such an id from all others. */
export function newAttempt(): string {
  return crypto.getRandomValues(new BigUint64Array(1))[0]!.toString(36);
}
