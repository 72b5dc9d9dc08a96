import { blobWriters } from "./files/bytes.js";
import type { Entry, Storage } from "./types.js";

const STORE = "entries";

/**
 * Keeps data in an IndexedDB database, which all tabs of a site share. Reopens the database if the browser closes the connection, as
 * Safari does for background tabs.
 */
export function indexedDbStorage(name: string): Storage {
  let opening: Promise<IDBDatabase> | undefined;
  let lose = () => {};

  const open = (): Promise<IDBDatabase> =>
    (opening ??= new Promise<IDBDatabase>((resolve, reject) => {
      const request = indexedDB.open(name, 1);
      request.onupgradeneeded = () => request.result.createObjectStore(STORE);
      request.onsuccess = () => {
        const database = request.result;
        // The user or another page deletes the data, which waits until the connection is closed.
        database.onclose = database.onversionchange = () => {
          database.close();
          forget();
          lose();
        };
        resolve(database);
      };
      request.onerror = () => reject(request.error);
    }).catch((error: unknown) => {
      forget();
      throw error;
    }));

  const forget = () => {
    opening = undefined;
  };

  /** Runs a transaction, and once more if the connection was lost. */
  const run = async <T>(mode: IDBTransactionMode, work: (store: IDBObjectStore) => () => T): Promise<T> => {
    const attempt = async () => {
      const database = await open();
      return new Promise<T>((resolve, reject) => {
        const transaction = database.transaction(STORE, mode, { durability: "strict" });
        const result = work(transaction.objectStore(STORE));
        transaction.oncomplete = () => resolve(result());
        transaction.onabort = () => reject(transaction.error ?? new DOMException("aborted", "AbortError"));
      });
    };
    try {
      return await attempt();
    } catch (error) {
      const isFinal = error instanceof DOMException && ["QuotaExceededError", "DataCloneError"].includes(error.name);
      if (isFinal) throw error;
      forget();
      return attempt();
    }
  };

  const storage: Storage = {
    durable: true,
    sharedAs: name,
    read: (from, to, limit) =>
      run("readonly", (store) => {
        const found: Entry[] = [];
        const range = IDBKeyRange.bound(from, to, false, true);
        if (limit === undefined) {
          const keys = store.getAllKeys(range);
          const values = store.getAll(range);
          return () => keys.result.map((key, index) => [key as string, values.result[index]] as const);
        }
        const cursor = store.openCursor(range, "prev");
        cursor.onsuccess = () => {
          const at = cursor.result;
          if (!at || found.length === limit) return;
          found.push([at.key as string, at.value]);
          at.continue();
        };
        return () => found.reverse();
      }),
    write: (entries) =>
      run("readwrite", (store) => {
        for (const [key, value] of entries) {
          if (value === undefined) store.delete(key);
          else store.put(value, key);
        }
        return () => undefined;
      }),
    close: () => {
      // It may never open.
      opening?.then(
        (database) => database.close(),
        () => {},
      );
      forget();
      return Promise.resolve();
    },
    onLoss: (listener) => {
      lose = listener;
    },
  };
  blobWriters.add(storage.write);
  return storage;
}
