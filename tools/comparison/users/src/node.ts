/** One node's process, and what Linux reports about it. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { NodeProcess } from "../../../launcher.js";
import { POLLING, sum } from "./util.js";

const MS_PER_TICK = 10;
const LOG_TAIL_LINES = 5;

interface NodeOptions {
  readonly binary: string;
  /** The folder of `init` or `join`. */
  readonly dir: string;
  /** The first of its three ports. */
  readonly port: number;
  readonly env: NodeJS.ProcessEnv;
}

export class Node extends NodeProcess {
  readonly dir: string;
  readonly port: number;
  readonly peerPort: number;
  readonly url: string;
  readonly adminUrl: string;
  readonly #options: NodeOptions;

  constructor(options: NodeOptions) {
    super(`the node at port ${options.port}`, join(options.dir, "log"), POLLING);
    this.dir = options.dir;
    this.port = options.port;
    this.peerPort = options.port + 1;
    this.url = `https://127.0.0.1:${options.port}`;
    this.adminUrl = `https://127.0.0.1:${options.port + 2}`;
    this.#options = options;
  }

  start(): void {
    const { binary, env } = this.#options;
    this.launch({ binary, args: ["serve", "--config", join(this.dir, "roomkeeper.toml")], env, endsWithParent: true });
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
    if (this.pid === undefined) return [];
    return this.lastLogLines(LOG_TAIL_LINES).map((line) => `  ${this.url}: ${line}`);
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
