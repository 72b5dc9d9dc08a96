import { setUpdate } from "../storage/atomic.js";
import { blobWriters } from "../storage/blobs.js";
import type { Entry, Storage } from "../types/storage.js";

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
  const run = async <T>(mode: IDBTransactionMode, work: (store: IDBObjectStore, abort: (error: unknown) => void) => () => T): Promise<T> => {
    const attempt = async () => {
      const database = await open();
      return new Promise<T>((resolve, reject) => {
        const transaction = database.transaction(STORE, mode, { durability: "strict" });
        const result = work(transaction.objectStore(STORE), (error) => {
          reject(error);
          transaction.abort();
        });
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
          const { entries } = getAll(store, range);
          commit(store, []);
          return entries;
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
        commit(store, entries);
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
  setUpdate(storage, (prefixes, decide) =>
    run("readwrite", (store, abort) => {
      const reads = prefixes.map((prefix) => getAll(store, IDBKeyRange.bound(prefix, `${prefix}\uffff`, false, true)));
      // This transaction would block the last write of a page that unloads. If the page returns, `run` repeats it.
      const cancel = () => store.transaction.abort();
      const stopListening = () => globalThis.removeEventListener?.("pagehide", cancel);
      globalThis.addEventListener?.("pagehide", cancel, { once: true });
      // Requests succeed in their order.
      const { request } = reads.at(-1)!;
      request.onerror = stopListening;
      request.onsuccess = () => {
        stopListening();
        try {
          commit(store, decide(reads.flatMap(({ entries }) => entries())));
        } catch (error) {
          abort(error);
        }
      };
      return () => undefined;
    }),
  );
  return storage;
}

/** `entries` can be called once `request` has succeeded. */
function getAll(store: IDBObjectStore, range: IDBKeyRange): { request: IDBRequest; entries: () => Entry[] } {
  const keys = store.getAllKeys(range);
  const request = store.getAll(range);
  return { request, entries: () => keys.result.map((key, index) => [key as string, request.result[index]]) };
}

/** Without an explicit commit, the transaction would wait for this page, and block all other tabs while the page is paused. */
function commit(store: IDBObjectStore, entries: readonly Entry[]): void {
  for (const [key, value] of entries) {
    if (value === undefined) store.delete(key);
    else store.put(value, key);
  }
  store.transaction.commit?.();
}
