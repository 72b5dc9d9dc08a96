/** A node to which a test deploys apps as their author does: from a project's folder, with the command line. */
import { execFile } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { onTestFinished } from "vitest";

import { startNodes } from "../../../clients/typescript/test/support/cluster.js";

/** Runs a program. Returns its exit code and all that it printed. */
export function run(program: string, args: string[], env: NodeJS.ProcessEnv = {}): Promise<{ code: unknown; said: string }> {
  return new Promise((resolve) => {
    const options = { env: { PATH: process.env["PATH"], ...env } };
    execFile(program, args, options, (error, out, err) => resolve({ code: error?.code ?? 0, said: out + err }));
  });
}

/** The folder of a package of this repository. */
export function packageFolder(name: string): string {
  const folders = createRequire(import.meta.url).resolve.paths(name) ?? [];
  const folder = folders.map((modules) => join(modules, name)).find((path) => existsSync(path));
  if (!folder) throw new Error(`${name} is not installed`);
  return realpathSync(folder);
}

/** A folder outside of this repository, until the test ends. */
export class Project {
  readonly folder = mkdtempSync(join(tmpdir(), "roomkeeper-project-"));
  readonly apps = join(this.folder, "apps");

  constructor(...packages: string[]) {
    onTestFinished(() => rmSync(this.folder, { recursive: true }));
    this.install(...packages);
  }

  install(...packages: string[]): void {
    for (const name of packages) symlinkSync(packageFolder(name), this.#place(`node_modules/${name}`));
    this.write("package.json", '{ "type": "module" }');
  }

  write(path: string, text: string): void {
    writeFileSync(this.#place(path), text);
  }

  #place(path: string): string {
    mkdirSync(dirname(join(this.folder, path)), { recursive: true });
    return join(this.folder, path);
  }
}

/** What a publish is answered. */
interface Reply {
  answers?: unknown[];
  error?: { code: string; message: string };
}

export type AppNode = Awaited<ReturnType<typeof startNode>>;

/** Starts `roomkeeper dev` with one node. */
export async function startNode(...flags: string[]) {
  const node = await startNodes(1, {}, ...flags);
  const url = `http://127.0.0.1:${node.port}/v1/rooms`;
  return {
    ...node,
    /** Runs `roomkeeper app …`. */
    app: (args: string[], env: NodeJS.ProcessEnv = {}) =>
      run(
        process.env["ROOMKEEPER_BIN"]!,
        ["app", ...args, "--admin", `127.0.0.1:${node.port + 2}`, "--url", `http://127.0.0.1:${node.port}`],
        env,
      ),
    async publish(room: string, data: object): Promise<Reply> {
      const body = JSON.stringify({ messages: [{ id: crypto.randomUUID(), data }] });
      return (await fetch(`${url}/${room}/messages`, { method: "POST", headers: { "content-type": "application/json" }, body })).json();
    },
  };
}
