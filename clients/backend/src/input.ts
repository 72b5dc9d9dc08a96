/** Reads and checks what comes from outside the package. */
import { isUtf8 } from "node:buffer";
import { readFileSync } from "node:fs";

export function isUser(user: unknown): user is string {
  // No URL's path can hold `.` or `..`.
  if (typeof user !== "string" || ["", ".", ".."].includes(user)) return false;
  // A lone surrogate has no UTF-8, so two such ids could become the same user.
  return Buffer.byteLength(user) <= 128 && !/[\p{Cc}\p{Cs}]/u.test(user);
}

export function checkUser(user: string): void {
  if (!isUser(user)) throw new TypeError('user: expected a string of 1 to 128 bytes without control characters, other than "." and ".."');
}

/** Errors name the file, and never repeat its content. */
export function parseSecretFile<Secret>(path: string | URL, parse: (text: string) => Secret): Secret {
  if (/-----BEGIN|whsec_[\w+/=]{32}/.test(String(path))) throw new TypeError("expected the name of a file, got its content");
  const bytes = readFileSync(path);
  if (!isUtf8(bytes)) throw new TypeError(`${path}: expected text in UTF-8: save the file in that encoding`);
  try {
    return parse(bytes.toString());
  } catch (error) {
    throw new TypeError(`${path}: ${(error as Error).message}`);
  }
}

/** Returns `undefined` as soon as the stream exceeds the limit. */
export async function readAtMost(stream: AsyncIterable<Uint8Array>, bytesMax: number): Promise<Buffer | undefined> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  for await (const chunk of stream) {
    size += chunk.length;
    if (size > bytesMax) return undefined;
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}
