import { openClient } from "./client/client.js";
import { RoomConsumer } from "./sync/consumer.js";
import * as files from "./files/index.js";
import type { Client } from "./api/client.js";
import type { ClientOptions } from "./types/options.js";

export * from "./exports.js";

/** Connects to a cluster, and opens the data stored on this device. */
export function createClient(options: ClientOptions = {}): Client {
  return openClient(options, () => ({ files, consume: (...args) => new RoomConsumer(...args).api }));
}
