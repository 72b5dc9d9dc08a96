/** A Debian system with container engines, which box/confine.sh keeps apart from this machine. */
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, onTestFailed, vi } from "vitest";

import { DIST, Program, quote, repository, requiredVariable, run } from "./dist.js";
import { Network } from "./network.js";

const SCRIPTS = join(import.meta.dirname, "../box");

export class Box {
  readonly folder = mkdtempSync(join(tmpdir(), "roomkeeper-dist-"));
  #program: Program | undefined;
  #process = "";

  /**
   * Runs during the tests of a file.
   * @param script its process 1, in the folder `box`
   * @param diagnosis commands whose output explains a failed test
   */
  constructor(script: string, diagnosis: string) {
    beforeAll(() => this.#start(script));
    beforeEach(() => onTestFailed(async () => console.log(await this.shell(`set +e; exec 2>&1; ${diagnosis}; true`))));
    afterAll(async () => {
      await this.#program?.stop();
      await run("rm", "-rf", "--one-file-system", this.folder);
    });
  }

  /** The id of its process 1, on this machine. */
  get process(): string {
    return this.#process;
  }

  /** For this machine's programs. */
  get network(): Network {
    return new Network(["nsenter", "--net", "--target", this.#process], "/etc/hosts", []);
  }

  /** Runs commands as root. The current folder has the packages in target/dist, and is otherwise empty. */
  shell(commands: string): Promise<string> {
    const env = ["env", "-i", "-C", "/root", "PATH=/opt/programs/bin:/usr/sbin:/usr/bin", "HOME=/root"];
    const preamble = 'exec </dev/null; sudo() { "$@"; }\n';
    return run("nsenter", "--all", "--target", this.#process, ...env, "bash", "-eo", "pipefail", "-c", preamble + commands);
  }

  /** The path outside of a file in the box. */
  path(inside: string): string {
    return `/proc/${this.#process}/root${inside}`;
  }

  write(inside: string, text: string): void {
    writeFileSync(this.path(inside), text);
  }

  async #start(script: string): Promise<void> {
    const binds = [
      `${SCRIPTS}:/opt/box`,
      `${requiredVariable("DIST_PROGRAMS")}:/opt/programs`,
      `${DIST}:/root/target/dist`,
      `${repository}:/mnt/repository`,
    ];
    const command = [join(SCRIPTS, "confine.sh"), requiredVariable("DIST_BOX"), this.folder, `/opt/box/${script}`, ...binds];
    const program = new Program(`exec ${quote(command)}`);
    this.#program = program;
    const parent = await program.says(/parent (\d+)\n/);
    const ready = vi.waitUntil(() => /^ready$/m.test(program.output), { timeout: 600_000, interval: 200 });
    await Promise.race([ready, program.ends()]);
    this.#process = readFileSync(`/proc/${parent}/task/${parent}/children`, "utf8").trim();
  }
}
