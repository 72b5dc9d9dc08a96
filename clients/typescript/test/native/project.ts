/**
 * A copy of examples/expo with its packages and the packed SDK. It is outside the checkout, whose packages would hide a missing one, and
 * it stays for the next run.
 */
import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { appendFileSync, cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { build } from "rolldown";

const REPOSITORY = join(import.meta.dirname, "../../../..");
const EXAMPLE = join(REPOSITORY, "examples/expo");
export const PROJECT = join(tmpdir(), `roomkeeper-expo-${createHash("sha256").update(REPOSITORY).digest("hex").slice(0, 8)}`);
export const DEBUGGER = join(PROJECT, "node_modules/hermes-engine-cli/linux64-bin/hdb");

/** Expo's preset compiles for the newest Hermes by default. */
const BABEL_CONFIG = `module.exports = { presets: [["babel-preset-expo", { unstable_transformProfile: "hermes-v0" }]] };`;
const METRO_CONFIG = `
const config = require("expo/metro-config").getDefaultConfig(__dirname);
const { getPolyfills } = config.serializer;
config.serializer.getPolyfills = (options) => [require.resolve("./prelude.js"), ...getPolyfills(options)];
config.watchFolders = [${JSON.stringify(PROJECT)}];
module.exports = config;`;

/** Loads one of the example's packages. */
export function installed<T>(name: string): T {
  return createRequire(`${PROJECT}/`)(name);
}

/** Rejects with the command's output. */
export async function run(command: string, args: string[], cwd = PROJECT, variables: Record<string, string> = {}): Promise<string> {
  const env = { ...process.env, NODE_ENV: undefined, NODE_PATH: undefined, EXPO_OFFLINE: "1", EXPO_NO_TELEMETRY: "1", ...variables };
  try {
    return (await promisify(execFile)(command, args, { cwd, env })).stdout;
  } catch (error) {
    const { message, stdout } = error as Error & { stdout: string };
    throw new Error(`${message}\n${stdout}`);
  }
}

export function expo(args: string[], cwd = PROJECT, variables: Record<string, string> = {}): Promise<string> {
  return run(join(PROJECT, "node_modules/.bin/expo"), args, cwd, variables);
}

/** The SDK and the hooks must have been built. */
export async function install(): Promise<void> {
  rmSync(join(PROJECT, "src"), { recursive: true, force: true });
  cpSync(EXAMPLE, PROJECT, { recursive: true, filter: (path) => path !== join(EXAMPLE, "node_modules") });
  const lock = readFileSync(join(PROJECT, "package-lock.json"), "utf8");
  const stamp = join(PROJECT, "node_modules/.installed");
  if (!existsSync(stamp) || readFileSync(stamp, "utf8") !== lock) {
    await run("npm", ["ci", "--ignore-scripts", "--prefer-offline"]);
    writeFileSync(stamp, lock);
  }
  const tarballs = await run("npm", ["pack", "--silent", ...["typescript", "react"].map((name) => join(REPOSITORY, "clients", name))]);
  rmSync(join(PROJECT, "node_modules/@roomkeeper"), { recursive: true, force: true });
  await run("npm", ["install", "--no-save", "--ignore-scripts", "--prefer-offline", ...tarballs.trim().split("\n")]);
}

/** Has Metro bundle phone/program.ts with the example and the packed packages, and returns the script's path. */
export async function bundleForHermes(): Promise<string> {
  const folder = join(PROJECT, "hermes");
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, "package.json"), "{}");
  writeFileSync(join(folder, "babel.config.js"), BABEL_CONFIG);
  writeFileSync(join(folder, "metro.config.js"), METRO_CONFIG);
  await compile("prelude", folder);
  await compile("program", folder);
  const entry = `
import { registerRootComponent } from "expo";
import { AppRegistry } from "react-native";
import { App } from "../src/app";
import { Program } from "./program";

globalThis.program = new Program((client) => {
  registerRootComponent(() => <App client={client} />);
  AppRegistry.runApplication("main", { rootTag: 1, fabric: true });
});`;
  writeFileSync(join(folder, "entry.js"), entry);
  const bundle = join(folder, "phone.bundle");
  const options = ["--platform", "android", "--dev", "false", "--minify", "false"];
  await expo(["export:embed", "--entry-file", "entry.js", "--bundle-output", bundle, ...options], folder, { CI: "" });
  appendFileSync(bundle, "\nrunEventLoop(program);\n");
  return bundle;
}

/** Joins the tests' own files, and leaves the SDK to Metro. */
async function compile(name: string, folder: string): Promise<void> {
  const packed = (source: string) => {
    const [, path] = /\/src\/(.*)\.js$/.exec(source) ?? [];
    if (path === undefined) return null;
    const isEntry = path === "index" || path === "native";
    return { id: isEntry ? "@roomkeeper/client/native" : `../node_modules/@roomkeeper/client/dist/${path}.js`, external: true };
  };
  await build({
    input: join(import.meta.dirname, `phone/${name}.ts`),
    plugins: [{ name: "packed", resolveId: packed }],
    output: { file: join(folder, `${name}.js`) },
  });
}
