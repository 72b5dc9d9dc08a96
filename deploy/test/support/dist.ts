/** The files under test, and the commands that tests run. */
import { execFile } from "node:child_process";
import { mkdtempSync, readdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll } from "vitest";

export { Program, repository } from "../../../examples/test/support/program.js";

export const DIST = process.env["DIST"] ?? "";
if (DIST === "") throw new Error("DIST is not set: run `make dist-test`");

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
