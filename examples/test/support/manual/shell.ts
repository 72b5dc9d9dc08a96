import { type ChildProcessByStdio, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Readable, Writable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";

import { PATIENCE_MS } from "../program.js";

/** How long background jobs may take to end before they are killed. */
const STOP_MS = 10_000;

export interface Outcome {
  /** `undefined` if the command hangs or has ended the shell. */
  status: number | undefined;
  /** Reads what the command has printed so far, to stdout and stderr. */
  output: () => string;
}

/** One bash that runs commands in turn, so that they share variables, jobs and the working directory. */
export class Shell {
  readonly #bash: ChildProcessByStdio<Writable, Readable, null>;
  readonly #replies: AsyncIterator<string, undefined>;
  readonly #exited: Promise<unknown>;
  readonly #scratch: string;
  #commandCount = 0;
  #lastStatus = 0;

  /** `scratch` is a folder for the commands and their output. */
  constructor(cwd: string, scratch: string, env: NodeJS.ProcessEnv) {
    this.#scratch = scratch;
    // Detached, the shell and its jobs are one process group.
    this.#bash = spawn("bash", ["--norc"], { cwd, env, detached: true, stdio: ["pipe", "pipe", "ignore"] });
    this.#replies = createInterface(this.#bash.stdout)[Symbol.asyncIterator]();
    this.#exited = once(this.#bash, "exit");
    // This also ends the jobs if the test's process dies, which closes the shell's input.
    this.#bash.stdin.write(`trap 'trap "" TERM; kill -- -$$; wait' EXIT\n`);
  }

  async run(command: string): Promise<Outcome> {
    const file = join(this.#scratch, `command-${++this.#commandCount}`);
    writeFileSync(file, `${command}\n`);
    // The subshell restores `$?`.
    const status = await this.#statusOf(`(exit ${this.#lastStatus}); source '${file}' >'${file}.out' 2>&1 </dev/null`);
    this.#lastStatus = status ?? 0;
    return { status, output: () => readFileSync(`${file}.out`, "utf8") };
  }

  async isLastJobRunning(): Promise<boolean> {
    return (await this.#statusOf("kill -0 $!")) === 0;
  }

  /** Ends the shell and all that it has started. */
  async stop(): Promise<void> {
    this.#bash.stdin.end();
    await Promise.race([this.#exited, sleep(STOP_MS, undefined, { ref: false })]);
    try {
      process.kill(-this.#bash.pid!, "SIGKILL");
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
    }
  }

  async #statusOf(line: string): Promise<number | undefined> {
    this.#bash.stdin.write(`${line}; echo $?\n`);
    const reply = await Promise.race([this.#replies.next(), sleep(PATIENCE_MS, undefined, { ref: false })]);
    return reply?.value === undefined ? undefined : Number(reply.value);
  }
}
