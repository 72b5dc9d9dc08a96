/** Prints what each entry point adds to the start of a page, and fails above its limit or if it contains code for React Native. */
import { gzipSync } from "node:zlib";
import { rolldown } from "rolldown";

const ENTRIES = [
  { name: "@roomkeeper/client", input: "dist/index.js", limit: 75_000 },
  { name: "@roomkeeper/client/lazy", input: "dist/lazy.js", limit: 67_900 },
];

for (const { name, input, limit } of ENTRIES) {
  const bundle = await rolldown({ input, preserveEntrySignatures: "allow-extension" });
  const { output } = await bundle.generate({ format: "esm", minify: true });
  await bundle.close();
  const atStart = output.filter((chunk) => !chunk.isDynamicEntry);
  const size = atStart.reduce((sum, { code }) => sum + gzipSync(code, { level: 9 }).length, 0);
  console.log(`${name}: ${(size / 1000).toFixed(1)} kB gzipped, of at most ${limit / 1000} kB`);
  const native = output.flatMap((chunk) => chunk.moduleIds).filter((id) => /\bdist[/\\]native\b|node_modules/.test(id));
  if (native.length > 0) console.error(`${name} must not import ${native.join(", ")}`);
  if (size > limit || native.length > 0) process.exitCode = 1;
}
