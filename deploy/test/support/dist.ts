/** The files under test, and the commands that tests run. */
import { execFile } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll } from "vitest";

import { Program, repository } from "../../../examples/test/support/program.js";

export { Program, repository };

/** A variable that tools/dist/test.sh sets. */
export function requiredVariable(name: string): string {
  const value = process.env[name];
  if (!value) throw new Error(`${name} is not set: run \`make dist-test\``);
  return value;
}

export const DIST = requiredVariable("DIST");

/** The name of the file in `DIST` that matches. */
export function artifact(pattern: RegExp): string {
  const name = readdirSync(DIST).find((name) => pattern.test(name));
  if (name === undefined) throw new Error(`${DIST} has no file like ${pattern}`);
  return name;
}

/** Returns the standard output of a command, and throws if it fails. */
export async function run(...[program = "", ...args]: string[]): Promise<string> {
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(ROOMKEEPER_|npm_|NODE_ENV$)/.test(name)));
  try {
    return (await promisify(execFile)(program, args, { env, maxBuffer: 2 ** 26 })).stdout;
  } catch (cause) {
    const { message, stdout } = cause as Error & { stdout: string };
    throw new Error(`${message}\n${stdout}`, { cause });
  }
}

/** Quotes a command for a shell. */
export const quote = (words: string[]): string => words.map((word) => `'${word.replaceAll("'", "'\\''")}'`).join(" ");

/** A folder outside the checkout, deleted after the file's tests. */
export function scratchFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "roomkeeper-dist-"));
  afterAll(() => run("rm", "-rf", "--one-file-system", folder));
  return folder;
}

/** The first commands below a heading of a page in docs/. */
export function documented(heading: string, name = "install"): string {
  const page = readFileSync(join(repository, `docs/${name}.md`), "utf8");
  const [, commands] = new RegExp(`^#+ ${heading}\n.*?^\`\`\`sh\n(.*?)^\`\`\``, "ms").exec(page) ?? [];
  if (commands === undefined) throw new Error(`docs/${name}.md has no commands below "${heading}"`);
  return commands;
}
