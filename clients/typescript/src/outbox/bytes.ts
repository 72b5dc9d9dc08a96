/** The bytes of unsent files and thumbnails. Each has one entry in the storage. */

import { type FileData, type Files, isFileData } from "../platform/files.js";
import { blobWriters, fromBase64, TEXT_BYTES_MAX } from "../storage/blobs.js";
import type { Vault } from "../storage/vault.js";
import { RoomkeeperError } from "../types/errors.js";
import type { Entry, Storage } from "../types/storage.js";
import { bytesOf, type Group, isSameAuthor } from "./group.js";
import type { Row, Table } from "./table.js";

/** Limit of all unsent files together, in a storage that keeps them as they are. */
const BLOB_BYTES_MAX = 4 * 2 ** 30;

/** It has the shape and the author of a group, because every release's wipe decides by these whose entry it is. */
interface StoredBytes extends Pick<Group, "id" | "room" | "messages"> {
  /** A `FileData`, or else base64. Missing if the file could not be read. */
  readonly content: unknown;
}

export class UnsentBytes {
  readonly max: number;
  /** By key. They outlast a disk that fails or loses them. */
  readonly #kept = new Map<string, FileData>();

  constructor(
    storage: Storage,
    private readonly vault: Vault,
    private readonly files: Files,
  ) {
    this.max = blobWriters.has(storage.write) ? BLOB_BYTES_MAX : TEXT_BYTES_MAX;
  }

  add(key: string, blob: FileData): void {
    this.#kept.set(key, blob);
  }

  /** Frees the memory of all bytes but those of these groups. */
  retain(groups: readonly Group[]): void {
    const used = new Set(bytesOf(groups));
    for (const key of this.#kept.keys()) if (!used.has(key)) this.#kept.delete(key);
  }

  /** Returns a test for whether a group has bytes that no group on disk has. */
  lackedBy(saved: Table): (group: Group) => boolean {
    const owners = ownersIn(saved);
    return (group) => keysOf(group).some((key) => !owners.has(key));
  }

  /** The entries to write with these rows: the bytes that the disk lacks, and the deletions of those that `result` does not need. */
  entries(rows: readonly Row[], saved: Table, result: Table): Entry[] {
    const owners = ownersIn(saved);
    const used = new Set(bytesOf(result.withFiles()));
    return rows.flatMap(({ group, isDeleted }) => {
      if (!group.bytes) return [];
      if (isDeleted) return bytesOf([group]).flatMap((key): Entry[] => (used.has(key) ? [] : [[key, undefined]]));
      const missing = keysOf(group).filter((key) => !owners.has(key) && this.#kept.has(key));
      return missing.map((key) => toEntry(key, group, this.#kept.get(key)));
    });
  }

  /** Gives stored bytes the new author of their group. That is costly, and needless if only the login differs. */
  sign(groups: readonly Group[], saved: Table): void {
    const owners = ownersIn(saved);
    for (const group of groups) {
      const former = group.bytes && owners.get(keysOf(group)[0]!);
      if (!former || isSameAuthor(former, { ...group, login: former.login })) continue;
      const select = (found: readonly Entry[]) => found.map(([key, value]) => toEntry(key, group, (value as StoredBytes).content));
      for (const key of bytesOf([group])) void this.vault.rewrite(select, key);
    }
  }

  async read(key: string): Promise<FileData> {
    const kept = this.#kept.get(key);
    const entries = await this.vault.list(key);
    if (!entries && !kept) throw new RoomkeeperError("client_storage", "what is stored on this device cannot be read", true);
    // The disk has a copy, while the user may change or delete the `File` that is in memory.
    const value = (entries?.[0]?.[1] as StoredBytes | undefined)?.content ?? kept;
    if (isFileData(value)) return value;
    if (typeof value !== "string") throw lost();
    try {
      return this.files.create([fromBase64(value)]);
    } catch (cause) {
      throw lost(cause);
    }
  }
}

function keysOf({ bytes = {} }: Group): string[] {
  return Object.values(bytes);
}

/** The group of each key of bytes. */
function ownersIn(table: Table): Map<string, Group> {
  return new Map(table.withFiles().flatMap((group) => keysOf(group).map((key) => [key, group] as const)));
}

function toEntry(key: string, { id, room, user, login, candidates }: Group, content: unknown): Entry {
  return [key, { id, room, messages: [{ id, data: null }], user, login, candidates, content }];
}

/** A `File` cannot be read once it was changed or deleted. */
export function contentOf(blob: FileData): Promise<ArrayBuffer> {
  return blob.arrayBuffer().catch((cause: unknown) => Promise.reject(lost(cause)));
}

function lost(cause?: unknown): RoomkeeperError {
  return new RoomkeeperError("client_storage_damaged", "a file can no longer be read on this device: attach it again", false, { cause });
}
