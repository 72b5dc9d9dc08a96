import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { defineConfig, type Plugin } from "vite";

/** Writes the two scripts that public/worker.js imports. Browsers install the worker again when one of them changes. */
const workerScripts: Plugin = {
  name: "worker-scripts",
  generateBundle(_, bundle) {
    const assets = Object.keys(bundle).filter((name) => name.startsWith("assets/"));
    const files = [...assets, "icon-192.png"].map((name) => `/${name}`);
    const version = createHash("sha256").update(files.join()).digest("hex");
    const pushWorker = readFileSync(createRequire(import.meta.url).resolve("@roomkeeper/client/push-worker.js"));
    this.emitFile({ type: "asset", fileName: "build.js", source: `self.BUILD = ${JSON.stringify({ version, files })};` });
    this.emitFile({ type: "asset", fileName: "push-worker.js", source: pushWorker });
  },
};

export default defineConfig({
  plugins: [workerScripts],
  build: {
    // The page needs all of its code for the first screen.
    chunkSizeWarningLimit: 900,
    // "use client" means nothing in a page without server components.
    rolldownOptions: { checks: { moduleLevelDirective: false } },
  },
});
