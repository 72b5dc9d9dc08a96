import { openClient } from "./client/client.js";
import { RoomConsumer } from "./sync/consumer.js";
import { fileCode } from "./files/index.js";
import type { Client } from "./api/client.js";
import type { ClientOptions } from "./types/options.js";
import { browserPlatform } from "./browser/platform.js";
import { blobFiles } from "./web/files.js";
import { measure } from "./web/pictures.js";

export { indexedDbStorage } from "./browser/indexeddb.js";
export * from "./exports.js";

/** Connects to a cluster, and opens the data stored on this device. */
export function createClient(options: ClientOptions = {}): Client {
  return openClient(options, browserPlatform(blobFiles(measure)), () => ({ files: fileCode, consume: (...args) => new RoomConsumer(...args).api }));
}
