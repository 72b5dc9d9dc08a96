/** The SDK with dynamic imports. They are not in `index.ts`, because they fail a build that has to produce one file. */

import type { Client } from "./api/client.js";
import { browserPlatform } from "./browser/platform.js";
import { openClient } from "./client/client.js";
import type { Extras } from "./client/extras.js";
import type { Connection } from "./connection/connection.js";
import { whenSettled } from "./connection/online.js";
import type { Consumer } from "./types/consumer.js";
import { RoomkeeperError } from "./types/errors.js";
import type { ClientOptions } from "./types/options.js";
import { blobFiles } from "./web/files.js";

export { indexedDbStorage } from "./browser/indexeddb.js";
export * from "./exports.js";

/** Connects to a cluster, and opens the data stored on this device. Loads the code for files and consumers after the start. */
export function createClient(options: ClientOptions = {}): Client {
  // Only the loaded code for files measures pictures, so this import needs no network.
  const files = blobFiles(async (...args) => (await import("./web/file-code.js")).measure(...args));
  return openClient(options, browserPlatform(files), lazyExtras);
}

function lazyExtras(connection: Connection): Extras {
  let lacksFiles = false;
  const files = loader(connection, async () => {
    try {
      const loaded = await import("./web/file-code.js");
      lacksFiles = false;
      return loaded.fileCode;
    } catch (error) {
      lacksFiles = true;
      throw error;
    }
  });
  const consumers = loader(connection, () => import("./sync/consumer.js"));
  return {
    // The user may attach a file when the network is gone and the connection has not noticed yet. An import would fail then.
    preload: () => {
      files().catch(() => {
        // The first use tries again, and reports the error.
      });
    },
    lacksFiles: () => lacksFiles,
    files: {
      download: async (...args) => (await files()).download(...args),
      mayKeepLocation: async (...args) => (await files()).mayKeepLocation(...args),
      preparePictures: async (...args) => (await files()).preparePictures(...args),
      terminate: async (...args) => (await files()).terminate(...args),
      uploadFiles: async (...args) => (await files()).uploadFiles(...args),
    },
    consume: (...args) => lazyConsumer(async () => new (await consumers()).RoomConsumer(...args).api),
  };
}

/** Waits for a connection before the import, because a browser may remember a failed import until the page is reloaded. */
function loader<T>(connection: Connection, load: () => Promise<T>): () => Promise<T> {
  let loading: Promise<T> | undefined;
  const fail = (cause: unknown): never => {
    loading = undefined;
    throw new RoomkeeperError("client_offline", "a part of the application could not be loaded: reload the page", true, { cause });
  };
  return () => (loading ??= whenSettled(connection).then(load).catch(fail));
}

function lazyConsumer<T>(create: () => Promise<Consumer<T>>): Consumer<T> {
  let creating: Promise<Consumer<T>> | undefined;
  let consumer: Consumer<T> | undefined;
  let isClosed = false;
  let wake = (): void => {};
  const created = () => (creating ??= create());
  async function* read() {
    if (!isClosed) consumer = await Promise.race([created(), new Promise<undefined>((resolve) => (wake = () => resolve(undefined)))]);
    if (consumer && !isClosed) yield* consumer;
  }
  const items = read();
  return {
    [Symbol.asyncIterator]: () => items,
    commit: async (offset) => (await created()).commit(offset),
    close: () => {
      isClosed = true;
      consumer?.close();
      wake();
    },
  };
}
