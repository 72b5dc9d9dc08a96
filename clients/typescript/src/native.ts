/** The entry point for React Native. On the web, `@roomkeeper/client/native` resolves to `index.ts` instead. */
import type { Client } from "./api/client.js";
import { openClient } from "./client/client.js";
import { fileCode } from "./files/index.js";
import { nativePlatform } from "./native/platform.js";
import { RoomConsumer } from "./sync/consumer.js";
import type { ClientOptions } from "./types/options.js";

export * from "./exports.js";
export type { DeviceFile } from "./native/types.js";

/** Connects to a cluster, and opens the data stored on this device. */
export function createClient(options: ClientOptions = {}): Client {
  return openClient(options, nativePlatform(), () => ({ files: fileCode, consume: (...args) => new RoomConsumer(...args).api }));
}
