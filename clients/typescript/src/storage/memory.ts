import { blobWriters } from "./blobs.js";
import type { Entry, Storage } from "../types/storage.js";

/** Keeps data until the process or page ends. */
export function memoryStorage(): Storage {
  const data = new Map<string, unknown>();
  const storage: Storage = {
    durable: false,
    read: (from, to, limit) => {
      const found: Entry[] = [...data].filter(([key]) => key >= from && key < to).sort(([a], [b]) => (a < b ? -1 : 1));
      return Promise.resolve(limit === undefined ? found : found.slice(-limit));
    },
    write: (entries) => {
      for (const [key, value] of entries) {
        if (value === undefined) data.delete(key);
        else data.set(key, value);
      }
      return Promise.resolve();
    },
    close: () => Promise.resolve(),
  };
  blobWriters.add(storage.write);
  return storage;
}
