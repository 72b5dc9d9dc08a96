/** The tests of the packages, which `make dist-test` runs. */
import { defineConfig } from "vitest/config";

export default defineConfig({
  test: {
    fileParallelism: false,
    // These limits only end a test that hangs. Some tests install Debian first.
    testTimeout: 900_000,
    hookTimeout: 900_000,
    expect: { poll: { timeout: 180_000, interval: 500 } },
  },
});
