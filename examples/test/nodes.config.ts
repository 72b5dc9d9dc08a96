import { defineConfig } from "vitest/config";

// Apart from the tutorial, which starts a cluster itself.
export default defineConfig({
  test: {
    name: "examples",
    include: ["apps.test.ts", "dev.test.ts", "qt.test.ts"],
    globalSetup: "support/cluster.ts",
    // They kill nodes.
    fileParallelism: false,
    testTimeout: 120_000,
    hookTimeout: 300_000,
    expect: { poll: { timeout: 60_000, interval: 50 } },
  },
});
