/** Prints what the package adds to a page, and fails above the limit. */
import { gzipSync } from "node:zlib";
import { rolldown } from "rolldown";

const LIMIT = 63_000;

const bundle = await rolldown({ input: "dist/index.js" });
const { output } = await bundle.generate({ format: "esm", minify: true });
await bundle.close();
const size = gzipSync(output[0].code, { level: 9 }).length;
console.log(`@roomkeeper/client: ${(size / 1000).toFixed(1)} kB gzipped, of at most ${LIMIT / 1000} kB`);
if (size > LIMIT) process.exitCode = 1;
