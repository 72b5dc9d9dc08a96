/** Writes the reference of all published npm packages to a folder: `node tools/site/typedoc.mjs FOLDER`. Each import path is a module. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Application, TypeScript } from "typedoc";

const CLIENTS = join(import.meta.dirname, "../../clients");
/** These paths declare globals for a tsconfig.json, or contain only translations. */
const WITHOUT_API = ["./globals", "./types", "./locales/*"];

/** Returns the import path of each declaration file. */
function findModules() {
  /** @type {Map<string, string>} */
  const modules = new Map();
  // TypeDoc describes a name in the first module that exports it, so the client comes first.
  for (const folder of new Set(["typescript", ...readdirSync(CLIENTS)])) {
    const file = join(CLIENTS, folder, "package.json");
    if (!existsSync(file)) continue;
    /** @type {{ name: string, private?: boolean, exports: Record<string, { types?: string }> }} */
    const manifest = JSON.parse(readFileSync(file, "utf8"));
    if (manifest.private) continue;
    for (const [path, { types }] of Object.entries(manifest.exports)) {
      if (types && !WITHOUT_API.includes(path)) modules.set(join(CLIENTS, folder, types), join(manifest.name, path));
    }
  }
  return modules;
}

const [folder] = process.argv.slice(2);
if (!folder) throw new Error("usage: node tools/site/typedoc.mjs FOLDER");
const modules = findModules();
const app = await Application.bootstrap(
  {
    name: "Roomkeeper's SDKs",
    entryPoints: [...modules.keys()],
    readme: "none",
    logLevel: "Warn",
    disableSources: true,
    excludeExternals: true,
    excludeInternal: true,
    groupOrder: ["Functions", "Classes", "*", "References"],
    useFirstParagraphOfCommentAsSummary: true,
    validation: { notExported: false },
  },
  [],
);
app.options.setCompilerOptions(
  [...modules.keys()],
  { module: TypeScript.ModuleKind.NodeNext, strict: true, skipLibCheck: true },
  undefined,
);

const entryPoints = app.getEntryPoints() ?? [];
for (const entry of entryPoints) entry.displayName = modules.get(entry.sourceFile.fileName) ?? entry.displayName;
const project = app.converter.convert(entryPoints);
app.validate(project);
await app.generateDocs(project, folder);
if (app.logger.hasErrors() || app.logger.hasWarnings()) process.exit(1);
