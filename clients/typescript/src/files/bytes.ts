/** The bytes of unsent files and thumbnails. Each has one entry in the storage: a `Blob`, or else base64. */
import { RoomkeeperError } from "../errors.js";
import type { Entry, Storage } from "../types.js";
import type { Vault } from "../vault.js";

/** Limits of all unsent files together. A storage of text may hold everything in one string, which has at most 512 MiB. */
const BLOB_BYTES_MAX = 4 * 2 ** 30;
const TEXT_BYTES_MAX = 100 * 2 ** 20;
/** A multiple of 3, so that the base64 of the steps can be joined, and few enough for the arguments of a call. */
const STEP = 3 * 8_192;

/** The `write` functions that are known to keep a `Blob`. Any other one may use JSON, even in a copy of a built-in storage. */
export const blobWriters = new WeakSet<Storage["write"]>();

export class UnsentBytes {
  readonly max: number;
  readonly #takesBlobs: boolean;
  /** By key. They outlast a disk that fails or loses them. */
  readonly #kept = new Map<string, unknown>();

  constructor(
    storage: Storage,
    private readonly vault: Vault,
  ) {
    this.#takesBlobs = blobWriters.has(storage.write);
    this.max = this.#takesBlobs ? BLOB_BYTES_MAX : TEXT_BYTES_MAX;
  }

  /** The value to store. */
  async encode(blob: Blob): Promise<Blob | string> {
    if (this.#takesBlobs) return blob;
    const bytes = new Uint8Array(await contentOf(blob));
    const steps: string[] = [];
    for (let at = 0; at < bytes.length; at += STEP)
      steps.push(btoa(Reflect.apply(String.fromCharCode, null, bytes.subarray(at, at + STEP))));
    return steps.join("");
  }

  keep(entries: readonly Entry[]): void {
    for (const [key, value] of entries) this.#kept.set(key, value);
  }

  forget(keys: readonly string[]): void {
    for (const key of keys) this.#kept.delete(key);
  }

  /** The entries among these that are in memory. */
  entries(keys: readonly string[]): Entry[] {
    return keys.filter((key) => this.#kept.has(key)).map((key) => [key, this.#kept.get(key)]);
  }

  async read(key: string): Promise<Blob> {
    const kept = this.#kept.get(key);
    const entries = await this.vault.list(key, `${key}\0`);
    if (!entries && kept === undefined) throw new RoomkeeperError("client_storage", "the device's storage cannot be read", true);
    // The disk has a copy, while the user may change or delete the `File` that is in memory.
    const value = entries?.[0]?.[1] ?? kept;
    if (value instanceof Blob) return value;
    if (typeof value !== "string") throw lost();
    try {
      const text = atob(value);
      const bytes = new Uint8Array(text.length);
      for (let at = 0; at < text.length; at++) bytes[at] = text.charCodeAt(at);
      return new Blob([bytes]);
    } catch (cause) {
      throw lost(cause);
    }
  }
}

/** A `File` cannot be read once it was changed or deleted. */
export function contentOf(blob: Blob): Promise<ArrayBuffer> {
  return blob.arrayBuffer().catch((cause: unknown) => Promise.reject(lost(cause)));
}

function lost(cause?: unknown): RoomkeeperError {
  return new RoomkeeperError("client_storage_damaged", "a file can no longer be read on this device: attach it again", false, { cause });
}
