/** Builds dist/style.css, and dist/standalone.js with the licences of what it contains. Prints the sizes, and fails above the limits. */
import { gzipSync } from "node:zlib";
import { build } from "vite";

const PEERS = /^(react|react-dom|@roomkeeper)(\/|$)/;
const EMOJI_DATA = /\.emoji\.js$/;

const BUNDLES = [
  { name: "index", input: "dist/index.js", limit: 115_000, external: [PEERS, /\/picker\.js$/, EMOJI_DATA], write: false },
  // This includes the picker's code. A chunk would import `standalone.js` again, with a second React, on a page that adds `?v=2` to it.
  { name: "standalone", input: "dist/mount.js", limit: 280_000, external: EMOJI_DATA, license: { fileName: "standalone.licenses.md" } },
  { name: "style", input: "src/styles/index.css", limit: 8_000 },
];

for (const { name, input, limit, external, ...options } of BUNDLES) {
  const { output } = await build({
    configFile: false,
    logLevel: "warn",
    define: { "process.env.NODE_ENV": '"production"' },
    build: {
      ...options,
      emptyOutDir: false,
      modulePreload: false,
      chunkSizeWarningLimit: 1000,
      rolldownOptions: {
        input: { [name]: input },
        external,
        preserveEntrySignatures: "strict",
        // "use client" means nothing in a page without server components.
        checks: { moduleLevelDirective: false },
        output: { entryFileNames: "[name].js", assetFileNames: "[name][extname]", codeSplitting: false },
      },
    },
  });
  const [{ fileName, code, source }] = output;
  const size = gzipSync(code ?? source, { level: 9 }).length;
  console.log(`@roomkeeper/ui, ${fileName}: ${(size / 1000).toFixed(1)} kB gzipped, of at most ${limit / 1000} kB`);
  if (size > limit) process.exitCode = 1;
}
