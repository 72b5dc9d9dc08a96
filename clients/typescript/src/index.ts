import { openClient } from "./client.js";
import { RoomConsumer } from "./consumer.js";
import * as files from "./files/index.js";
import type { Client, ClientOptions } from "./types.js";

export * from "./exports.js";

/** Connects to a cluster, and opens the data stored on this device. */
export function createClient(options: ClientOptions = {}): Client {
  return openClient(options, () => ({ files, consume: (...args) => new RoomConsumer(...args).api }));
}
