/** Writes values whose `content` is a `FileData` to storages that may keep only JSON. */

import { isFileData } from "../platform/files.js";
import type { Entry, Storage } from "../types/storage.js";

/** Limit of the files that are stored as base64. A storage may hold them all in one string, which has at most 512 MiB. */
export const TEXT_BYTES_MAX = 100 * 2 ** 20;
/** A multiple of 3, so that the base64 of the steps can be joined, and few enough for the arguments of a call. */
const STEP = 3 * 8_192;

/** The `write` functions that are known to keep a `FileData`. Any other one may use JSON, even in a copy of a built-in storage. */
export const blobWriters = new WeakSet<Storage["write"]>();

/** Writes entries, with base64 for the bytes of files unless the storage keeps a `FileData`. */
export async function writeTo(storage: Storage, entries: readonly Entry[]): Promise<void> {
  if (blobWriters.has(storage.write)) return storage.write(entries);
  const encoded: Entry[] = [];
  for (const [key, value] of entries) {
    const { content } = (value ?? {}) as { content?: unknown };
    // The upload of a file that cannot be read reports the loss.
    const text = isFileData(content) ? await content.arrayBuffer().then(toBase64, () => undefined) : content;
    encoded.push([key, text === content ? value : { ...(value as object), content: text }]);
  }
  return storage.write(encoded);
}

export function fromBase64(base64: string): Uint8Array<ArrayBuffer> {
  const text = atob(base64);
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at++) bytes[at] = text.charCodeAt(at);
  return bytes;
}

export function toBase64(buffer: ArrayBuffer): string {
  const bytes = new Uint8Array(buffer);
  let text = "";
  for (let at = 0; at < bytes.length; at += STEP) text += btoa(Reflect.apply(String.fromCharCode, null, bytes.subarray(at, at + STEP)));
  return text;
}
