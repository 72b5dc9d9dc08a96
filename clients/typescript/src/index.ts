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

/**
 * Connects to a cluster, and opens the data stored on this device.
 *
 * @example
 * ```ts
 * const client = createClient({ url: "http://127.0.0.1:7700", user: "ann" });
 * const room = client.room("hello");
 * room.subscribe(() => console.log(room.getSnapshot().messages));
 * room.send("Hello, world");
 * ```
 */
export function createClient(options: ClientOptions = {}): Client {
  return openClient(options, browserPlatform(blobFiles(measure)), () => ({ files: fileCode, consume: (...args) => new RoomConsumer(...args).api }));
}
