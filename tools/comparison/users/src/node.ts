/** One node's process, and what Linux reports about it. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { sum, waitFor } from "./util.js";

/** Arguments of `setpriv`, with which the kernel kills a program when its parent ends. */
export const BOUND = ["--pdeathsig", "KILL", "--"];

const MS_PER_TICK = 10;
const PROBE_MS_MAX = 10_000;
const LOG_TAIL_LINES = 5;

interface NodeOptions {
  readonly binary: string;
  /** The folder of `init` or `join`. */
  readonly dir: string;
  /** The first of its three ports. */
  readonly port: number;
  readonly env: NodeJS.ProcessEnv;
}

export class Node {
  readonly dir: string;
  readonly port: number;
  readonly peerPort: number;
  readonly url: string;
  readonly adminUrl: string;
  readonly #options: NodeOptions;
  /** Undefined while the node is meant to be down. */
  #process: ChildProcess | undefined;

  constructor(options: NodeOptions) {
    this.dir = options.dir;
    this.port = options.port;
    this.peerPort = options.port + 1;
    this.url = `https://127.0.0.1:${options.port}`;
    this.adminUrl = `https://127.0.0.1:${options.port + 2}`;
    this.#options = options;
  }

  get pid(): number | undefined {
    return this.#process?.pid;
  }

  launch(): void {
    const { binary, env } = this.#options;
    const log = openSync(join(this.dir, "log"), "a");
    const serve = [binary, "serve", "--config", join(this.dir, "roomkeeper.toml")];
    this.#process = spawn("setpriv", [...BOUND, ...serve], { env, stdio: ["ignore", log, log] });
    closeSync(log);
  }

  /** Waits until the node answers this path with a success. */
  async waitFor(path: "/healthz" | "/readyz"): Promise<void> {
    await waitFor(`${this.url}${path}`, async () => {
      this.checkRunning();
      const answer = fetch(`${this.url}${path}`, { signal: AbortSignal.timeout(PROBE_MS_MAX) });
      return answer.then(
        (response) => response.text().then(() => response.ok),
        () => false,
      );
    });
  }

  /** With SIGTERM, the node hands over its shards and dismisses its clients first. */
  async stop(signal: "SIGKILL" | "SIGTERM"): Promise<void> {
    const child = this.#process;
    this.#process = undefined;
    if (child?.kill(signal)) await once(child, "exit");
  }

  checkRunning(): void {
    const status = this.#process?.exitCode ?? this.#process?.signalCode ?? null;
    if (status !== null) throw new Error(`the node at ${this.url} ended with ${status}`);
  }

  /** The CPU time of the node and its app workers. */
  cpuMs(): number {
    const node = this.#procName();
    // The user and system times of a process, and of its children that have ended, follow its name.
    const ticks = (pid: string): string[] =>
      readProc(`${pid}/stat`)
        .replace(/^.*\) /s, "")
        .split(" ")
        .slice(11, 15);
    return MS_PER_TICK * sum([node, ...childrenOf(node)].flatMap(ticks).map(Number));
  }

  /** Resident memory, without mapped files. */
  memoryKib(): number {
    return Number(/^RssAnon:\s*(\d+)/m.exec(readProc(`${this.#procName()}/status`))?.[1]);
  }

  logTail(): string[] {
    if (this.#process === undefined) return [];
    const lines = readFileSync(join(this.dir, "log"), "utf8").trimEnd().split("\n");
    return lines.slice(-LOG_TAIL_LINES).map((line) => `  ${this.url}: ${line}`);
  }

  /** Differs from the pid if /proc belongs to an outer PID namespace, as after `unshare --pid`. */
  #procName(): string {
    const isThis = (name: string): boolean => Number(/^NSpid:.*\b(\d+)$/m.exec(readProc(`${name}/status`))?.[1]) === this.pid;
    const name = childrenOf("self").find(isThis);
    if (name === undefined) throw new Error(`the node at ${this.url} is not running`);
    return name;
  }
}

function childrenOf(name: string): string[] {
  return readdirSync(`/proc/${name}/task`).flatMap((thread) => readProc(`${name}/task/${thread}/children`).match(/\d+/g) ?? []);
}

/** Empty if the thread or process has ended. */
function readProc(name: string): string {
  try {
    return readFileSync(`/proc/${name}`, "utf8");
  } catch (error) {
    if (["ENOENT", "ESRCH"].includes((error as NodeJS.ErrnoException).code ?? "")) return "";
    throw error;
  }
}
