/** The shared scenarios in Node.js, with the package `ws` and a storage in files. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, vi } from "vitest";
import { WebSocket } from "ws";
import { fileStorage } from "../../src/node.js";
import { TRANSPORTS, testScenarios } from "./player.js";
import { Subject } from "./subject.js";

describe.each(process.env["TEST_TIER"] === "all" ? TRANSPORTS : (["websocket"] as const))("scenarios over %s", (transport) => {
  testScenarios(transport, async () => {
    const folder = await mkdtemp(join(tmpdir(), "roomkeeper-client-"));
    return {
      start: async (options) => {
        // `close` stops waiting for a slow disk, and the folder stays locked until its last write has ended.
        const storage = await vi.waitFor(() => fileStorage(folder), { timeout: 60_000 });
        return new Subject(options, { WebSocket, storage });
      },
      close: () => rm(folder, { recursive: true, force: true }),
    };
  });
});
