import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { fileURLToPath } from "node:url";

export const repository = fileURLToPath(new URL("../../..", import.meta.url));

/** Longest wait for a program: real nodes on a busy machine. */
export const PATIENCE_MS = 60_000;

/** Shell commands that a test runs as somebody in a terminal does. */
export class Program {
  /** What it has printed. */
  output = "";
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #exited: Promise<number | null>;
  #isOver = false;

  constructor(commands: string, folder = repository, env: Record<string, string> = {}) {
    // Nodes take settings from such variables, and refuse those that they do not know. The scripts need the one that stays.
    const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith("ROOMKEEPER_") || name === "ROOMKEEPER_CACHE");
    // Its input is a socket, at which bash may read its start-up files and print their errors.
    this.#child = spawn("bash", ["--norc", "-euc", commands], {
      cwd: folder,
      // Vite colours what it prints wherever CI is set.
      env: { ...Object.fromEntries(inherited), PYTHONUNBUFFERED: "1", NO_COLOR: "1", ...env },
      // A process group, which gets its Ctrl-C.
      detached: true,
    });
    for (const stream of [this.#child.stdout, this.#child.stderr]) {
      stream.setEncoding("utf8").on("data", (text: string) => (this.output += text));
    }
    // An interrupted test runs no hook. Its end closes this shell's input, and the shell then stops the program.
    const watchdog = spawn("bash", ["--norc", "-c", `read -r; kill -INT -- -${this.#child.pid}`], {
      detached: true,
      stdio: ["pipe", "ignore", "ignore"],
    });
    this.#exited = new Promise((resolve) => {
      this.#child.once("close", (code) => {
        watchdog.kill("SIGKILL");
        this.#isOver = true;
        resolve(code);
      });
    });
  }

  /** Waits until it has printed something; returns the pattern's first group. */
  async says(pattern: RegExp): Promise<string> {
    for (const deadline = Date.now() + PATIENCE_MS; ; ) {
      const found = pattern.exec(this.output);
      if (found) return found[1] ?? found[0];
      if (this.#isOver || Date.now() > deadline) throw new Error(`expected ${pattern}, got:\n${this.output}`);
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  }

  write(line: string): void {
    this.#child.stdin.write(`${line}\n`);
  }

  /** Waits until it has ended by itself, without an error. */
  async ends(): Promise<void> {
    const code = await this.#exited;
    if (code !== 0) throw new Error(`exit code ${code} after:\n${this.output}`);
  }

  /** Ctrl-C, by default. */
  async stop(signal: NodeJS.Signals = "SIGINT"): Promise<void> {
    if (!this.#isOver) process.kill(-this.#child.pid!, signal);
    await this.#exited;
  }
}
