/** Transactions of the built-in storages. */
import type { Entry, Storage } from "../types/storage.js";

/** Reads the entries whose keys have these prefixes, and writes what `decide` returns for them, atomically. It may call `decide` again. */
export type Update = (prefixes: readonly string[], decide: (found: readonly Entry[]) => readonly Entry[]) => Promise<void>;

/**
 * An update is no member of its storage: `{ ...storage, write }` would copy it, and it would bypass the new `write`, which may encrypt.
 */
const updates = new WeakMap<Storage["write"], { readonly read: Storage["read"]; readonly update: Update }>();

export function setUpdate({ read, write }: Storage, update: Update): void {
  updates.set(write, { read, update });
}

export function updateOf({ read, write }: Storage): Update | undefined {
  const known = updates.get(write);
  return known?.read === read ? known.update : undefined;
}
