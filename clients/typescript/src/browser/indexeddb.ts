import { setUpdate } from "../storage/atomic.js";
import { blobWriters, TEXT_BYTES_MAX, toBase64 } from "../storage/blobs.js";
import type { Entry, Storage } from "../types/storage.js";

const STORE = "entries";

/** Writes what `decide` returns as the last requests of a transaction. If that throws, the transaction changes nothing. */
type Finish = (decide: () => readonly Entry[]) => void;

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

  /** Runs a transaction, and again if the connection was lost or a `Blob` was refused. */
  const run = async <T>(mode: IDBTransactionMode, work: (store: IDBObjectStore, finish: Finish) => () => T): Promise<T> => {
    const encoded = new Map<unknown, string>();
    for (let mayReopen = true; ; ) {
      let blobs: Blob[] = [];
      try {
        const transaction = (await open()).transaction(STORE, mode, { durability: "strict" });
        const store = transaction.objectStore(STORE);
        return await new Promise<T>((resolve, reject) => {
          const result = work(store, (decide) => {
            try {
              blobs = commit(store, decide(), encoded);
            } catch (error) {
              reject(error);
              transaction.abort();
            }
          });
          transaction.oncomplete = () => resolve(result());
          // After an explicit commit, a browser may complete a transaction in spite of a failed request.
          transaction.onerror = transaction.onabort = ({ target }) =>
            reject(transaction.error ?? (target as IDBRequest).error ?? new DOMException("aborted", "AbortError"));
        });
      } catch (error) {
        const { name } = error as Error;
        // WebKit's private windows refuse every `Blob` with this error.
        const needsBase64 = name === "UnknownError" && blobs.length > 0 && blobs.reduce((sum, { size }) => sum + size, 0) <= TEXT_BYTES_MAX;
        if (needsBase64) {
          for (const blob of blobs) encoded.set(blob, toBase64(await blob.arrayBuffer()));
        } else {
          if (!mayReopen || name === "QuotaExceededError" || name === "DataCloneError") throw error;
          mayReopen = false;
          forget();
        }
      }
    }
  };

  const storage: Storage = {
    durable: true,
    sharedAs: name,
    read: (from, to, limit) =>
      run("readonly", (store, finish) => {
        const found: Entry[] = [];
        const range = IDBKeyRange.bound(from, to, false, true);
        if (limit === undefined) {
          const { entries } = getAll(store, range);
          finish(() => []);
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
      run("readwrite", (_, finish) => {
        finish(() => entries);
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
    run("readwrite", (store, finish) => {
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
        finish(() => decide(reads.flatMap(({ entries }) => entries())));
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

/**
 * Without an explicit commit, the transaction would wait for this page, and block all other tabs while the page is paused.
 * Returns the `Blob`s that it has written as they are.
 * @param encoded the base64 to write in place of a `Blob`
 */
function commit(store: IDBObjectStore, entries: readonly Entry[], encoded: ReadonlyMap<unknown, string>): Blob[] {
  const blobs: Blob[] = [];
  const others: Entry[] = [];
  // A `Blob` goes first: if WebKit refuses one behind another kind of request, the transaction never ends.
  for (const [key, value] of new Map(entries)) {
    const { content } = (value ?? {}) as { content?: unknown };
    if (encoded.has(content)) others.push([key, { ...(value as object), content: encoded.get(content) }]);
    else if (content instanceof Blob) {
      store.put(value, key);
      blobs.push(content);
    } else others.push([key, value]);
  }
  for (const [key, value] of others) {
    if (value === undefined) store.delete(key);
    else store.put(value, key);
  }
  // After an explicit commit, WebKit would store the rest without a refused `Blob`. Other engines need the commit when the page unloads.
  // WebKit's version is frozen at 605, and the one that Chromium claims at 537.
  if (blobs.length === 0 || !/WebKit\/6/.test(globalThis.navigator?.userAgent)) store.transaction.commit?.();
  return blobs;
}
