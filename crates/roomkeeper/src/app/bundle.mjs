// Bundles an app with the packages that it imports, by the bundler of the project around the current folder.
// Reads the app's files from standard input and writes those to deploy to standard output, both as `{ entry, files }`.
import { createRequire, SourceMap } from "node:module";
import { relative, resolve } from "node:path";
import { json } from "node:stream/consumers";
import { pathToFileURL } from "node:url";
import { stripVTControlCharacters } from "node:util";

/** @typedef {{ code: string, map: string }} Bundle */

const LIBRARY = ["roomkeeper:app", "@roomkeeper/app"];
const define = { "process.env.NODE_ENV": '"production"' };

const { entry, files } = /** @type {{ entry: string, files: Record<string, string> }} */ (await json(process.stdin));
const output = `${entry}.bundle.js`;
/** The command line has read and decoded the app's own files already. */
const sources = new Map(Object.entries(files).map(([path, text]) => [resolve(path), text]));

/** @type {(name: string, importer: string) => string} */
function unresolved(name, importer) {
  const what = `${relative(".", importer)} imports "${name}"`;
  if (name.startsWith(".")) return `${what}, but there is no such file`;
  if (createRequire(resolve(entry)).resolve.paths(name) === null) return `${what}, a module of Node.js: apps have only web APIs`;
  const [scope, scoped] = name.split("/");
  return `${what}, which is not installed: run \`npm install ${name.startsWith("@") ? `${scope}/${scoped}` : scope}\` in your project`;
}

/** @type {(bundler: typeof import("rolldown")) => Promise<Bundle>} */
async function withRolldown({ rolldown }) {
  /** @type {string[]} */
  const missing = [];
  const build = await rolldown({
    input: resolve(entry),
    external: LIBRARY,
    platform: "browser",
    transform: { define, target: "es2023" },
    plugins: [{ name: "sources", load: (path) => sources.get(path) }],
    onLog(_, { code, exporter = "", id = entry }) {
      if (code === "UNRESOLVED_IMPORT") missing.push(unresolved(exporter, id));
    },
  });
  const made = await build.generate({ file: output, minify: true, keepNames: true, codeSplitting: false, sourcemap: "hidden" });
  if (missing.length > 0) throw new Error(missing.join("\n"));
  return { code: made.output[0].code, map: String(made.output[0].map) };
}

/** @type {(bundler: typeof import("esbuild")) => Promise<Bundle>} */
async function withEsbuild({ build }) {
  /** @type {import("esbuild").Plugin["setup"]} */
  const setup = ({ onLoad }) =>
    onLoad({ filter: /\.(ts|js|json)$/ }, ({ path }) => {
      // The same import, but esbuild can drop what is unused only in this form. All of zod would nearly fill an app's 512 KiB.
      const contents = sources.get(path)?.replace(/\bimport *\{ *z *\} *from *(?=["']zod(\/[\w/]+)?["'])/, "import * as z from ");
      return contents === undefined ? undefined : { contents, loader: "default" };
    });
  /** @type {(error: import("esbuild").BuildFailure) => never} */
  const explain = (error) => {
    const lines = error.errors?.map(({ text, location }) => {
      const name = /^Could not resolve "(.*)"$/.exec(text)?.[1];
      return name ? unresolved(name, location?.file ?? entry) : `${location?.file}:${location?.line}: ${text}`;
    });
    throw lines ? new Error(lines.join("\n")) : error;
  };
  const { outputFiles } = await build({
    entryPoints: [resolve(entry)],
    outfile: output,
    external: LIBRARY,
    bundle: true,
    format: "esm",
    target: "es2023",
    define,
    minify: true,
    keepNames: true,
    sourcemap: "external",
    write: false,
    logLevel: "silent",
    plugins: [{ name: "sources", setup }],
  }).catch(explain);
  const text = (/** @type {string} */ end) => outputFiles.find(({ path }) => path.endsWith(end))?.text ?? "";
  return { code: text(".js"), map: text(".map") };
}

/** @type {(name: string, from: string) => string | undefined} */
function find(name, from) {
  try {
    return createRequire(from).resolve(name);
  } catch (error) {
    if (/** @type {NodeJS.ErrnoException} */ (error).code === "MODULE_NOT_FOUND") return undefined;
    throw error;
  }
}

/** Rolldown first: it drops far more of what an app does not use. Vite brings one of the two. @type {() => Promise<Bundle>} */
async function bundle() {
  const vite = find("vite/package.json", resolve(entry));
  for (const [name, run] of Object.entries({ rolldown: withRolldown, esbuild: withEsbuild })) {
    const path = find(name, resolve(entry)) ?? (vite && find(name, vite));
    if (path) return run(await import(pathToFileURL(path).href));
  }
  throw new Error(
    "the app imports packages, but its project has no bundler: run `npm install --save-dev rolldown` there (esbuild works too)",
  );
}

/**
 * Where each stretch of the bundle comes from, in the form of crates/sandbox/src/origins.rs. A source map would be larger than the code.
 *
 * @type {(bundle: Bundle) => [number, number, string | null][]}
 */
function origins({ code, map }) {
  const sourceMap = new SourceMap(JSON.parse(map));
  /** @type {[number, number, string | null][]} */
  const found = [];
  for (const [line, text] of code.split("\n").entries()) {
    let column = 1;
    for (const { 0: token, index } of text.matchAll(/\w+|\W/gu)) {
      const from = sourceMap.findEntry(line, index);
      const isOwn = "originalSource" in from && Object.hasOwn(files, from.originalSource);
      const origin = isOwn ? `${from.originalSource}:${from.originalLine + 1}` : null;
      if (origin !== found.at(-1)?.[2]) found.push([line + 1, column, origin]);
      column += Buffer.byteLength(token);
    }
  }
  return found;
}

try {
  const made = await bundle();
  console.log(JSON.stringify({ entry: output, files: { [output]: made.code, [`${output}.origins`]: JSON.stringify(origins(made)) } }));
} catch (error) {
  console.error(stripVTControlCharacters(error instanceof Error ? error.message : String(error)));
  process.exitCode = 1;
}
