/** One node of the cluster. */
import { join } from "node:path";
import { ServerProcess } from "./process.js";

const LOG_TAIL_LINES = 5;

interface NodeOptions {
  readonly binary: string;
  /** The folder of `init` or `join`. */
  readonly dir: string;
  /** The first of its three ports. */
  readonly port: number;
  readonly env: NodeJS.ProcessEnv;
}

export class Node extends ServerProcess {
  readonly dir: string;
  readonly port: number;
  readonly peerPort: number;
  readonly url: string;
  readonly adminUrl: string;
  readonly #options: NodeOptions;

  constructor(options: NodeOptions) {
    super(`the node at port ${options.port}`, join(options.dir, "log"));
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

  logTail(): string[] {
    if (this.pid === undefined) return [];
    return this.lastLogLines(LOG_TAIL_LINES).map((line) => `  ${this.url}: ${line}`);
  }
}
