/** The shared scenarios in Node.js, with the package `ws` and a storage in files. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe } from "vitest";
import { WebSocket } from "ws";
import { fileStorage } from "../../src/node.js";
import { TRANSPORTS, testScenarios } from "./player.js";
import { Subject } from "./subject.js";

describe.each(process.env["TEST_TIER"] === "all" ? TRANSPORTS : (["websocket"] as const))("scenarios over %s", (transport) => {
  testScenarios(transport, async () => {
    const folder = await mkdtemp(join(tmpdir(), "roomkeeper-client-"));
    return {
      start: async (options) => new Subject(options, { WebSocket, storage: fileStorage(folder) }),
      close: () => rm(folder, { recursive: true, force: true }),
    };
  });
});
