import { defineConfig } from "vitest/config";

export default defineConfig({
  test: {
    name: "console",
    include: ["test/*.test.ts"],
    globalSetup: "../clients/typescript/test/support/cluster.ts",
    // Some tests kill nodes.
    fileParallelism: false,
    // Real nodes and a browser, on a busy machine.
    testTimeout: 120_000,
    hookTimeout: 60_000,
    expect: { poll: { timeout: 30_000, interval: 20 } },
  },
});
