/** Follows a guide that installs real packages: it saves the files and runs the `sh` blocks, outside the checkout. */
import { mkdirSync, readFileSync, symlinkSync, unlinkSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { dirname, join } from "node:path";
import { onTestFinished } from "vitest";

import { Sandbox } from "./manual/sandbox.js";
import { type Block, splitBlocks } from "./markdown.js";
import { Program, repository } from "./program.js";

export class Guide {
  readonly sandbox: Sandbox;
  /** Stands in for the reader's checkout. */
  readonly checkout: string;
  readonly #sections: string[];

  /** Call it within a test, whose end stops the guide's programs. */
  static async open(page: string): Promise<Guide> {
    const sandbox = await Sandbox.create();
    onTestFinished(() => sandbox.remove());
    return new Guide(sandbox, readFileSync(join(repository, page), "utf8"));
  }

  private constructor(sandbox: Sandbox, markdown: string) {
    this.sandbox = sandbox;
    this.checkout = join(sandbox.home, "roomkeeper");
    this.#sections = sandbox.toReal(markdown).split(/^## /m);
    // The workspace's packages would hide a missing dependency.
    unlinkSync(join(sandbox.root, "node_modules"));
    mkdirSync(join(this.checkout, "target/dist"), { recursive: true });
    for (const folder of ["clients", "examples"]) symlinkSync(join(repository, folder), join(this.checkout, folder));
    // All is built already, and a new build would remove files that other tests are using.
    const packages = ["backend", "typescript", "react", "ui"].map((name) => `./clients/${name}`).join(" ");
    writeFileSync(join(this.checkout, "Makefile"), `server:\ndist-npm:\n\tnpm pack --silent --pack-destination target/dist ${packages}\n`);
  }

  /** The section's blocks of commands. */
  commands(heading: string): string[] {
    return this.#blocks(heading)
      .filter(({ info }) => info === "sh")
      .map(textOf);
  }

  saveFiles(heading: string, project: string): void {
    for (const block of this.#blocks(heading)) {
      const [, name] = /\btitle="([^"]+)"/.exec(block.info) ?? [];
      if (!name) continue;
      mkdirSync(dirname(join(project, name)), { recursive: true });
      writeFileSync(join(project, name), textOf(block));
    }
  }

  /** Applies the `diff` blocks of another page, which only add lines. Each hunk's context must occur once in its file. */
  applyDiffs(markdown: string, project: string): void {
    for (const block of splitBlocks(markdown).blocks) {
      const [, name] = /^diff title="([^"]+)"/.exec(block.info) ?? [];
      if (!name) continue;
      let content = readFileSync(join(project, name), "utf8");
      for (const hunk of textOf(block).split("@@\n")) {
        const parts = content.split(hunk.replace(/^\+.*\n/gm, "").replace(/^ /gm, ""));
        if (parts.length !== 2) throw new Error(`${name} has ${parts.length - 1} places for:\n${hunk}`);
        content = parts.join(hunk.replace(/^[+ ]/gm, ""));
      }
      writeFileSync(join(project, name), content);
    }
  }

  /** Runs commands with the developer's home, which has the settings and caches of npm and pip. */
  install(commands: string, folder: string): Promise<void> {
    return this.start(commands, folder, { HOME: homedir(), npm_config_prefer_offline: "true" }).ends();
  }

  start(commands: string, folder: string, variables: Record<string, string> = {}): Program {
    const env = { ...this.sandbox.environment(false), PYTHONPATH: "", NEXT_TELEMETRY_DISABLED: "1", npm_config_update_notifier: "false" };
    // The last three would reach the developer's own cluster or mail server.
    const unset = "unset NODE_ENV NODE_PATH ROOMKEEPER_CACHE XDG_CONFIG_HOME SMTP_URL SMTP_SERVER";
    const program = new Program(`${unset}\n${commands}`, folder, { ...env, ...variables });
    onTestFinished(() => program.stop());
    return program;
  }

  #blocks(heading: string): Block[] {
    const section = this.#sections.find((text) => text.startsWith(`${heading}\n`));
    if (!section) throw new Error(`the guide has no section "${heading}"`);
    return splitBlocks(section).blocks;
  }
}

const textOf = ({ lines }: Block): string => lines.map(({ text }) => `${text}\n`).join("");
