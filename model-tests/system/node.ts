/** A real cluster of one node, which keeps its address when it is restarted, restored or replaced. */
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { SECRET } from "../../clients/typescript/test/support/tokens.js";

const START_MS_MAX = 60_000;

function binary(): string {
  const path = process.env["ROOMKEEPER_BIN"];
  if (!path) throw new Error("ROOMKEEPER_BIN: expected the path of the binary `roomkeeper`; `make model` sets it");
  return path;
}

export class Node {
  readonly url: string;
  readonly adminUrl: string;
  readonly #folder: string;
  #process: ChildProcess | undefined;

  constructor(folder: string, port: number) {
    this.url = `http://127.0.0.1:${port}`;
    this.adminUrl = `http://127.0.0.1:${port + 2}`;
    this.#folder = folder;
    writeFileSync(join(folder, "token.key"), SECRET, { mode: 0o600 });
    writeFileSync(
      join(folder, "node.toml"),
      `data_dir = "data"
      listen = { client = "127.0.0.1:${port}", peer = "127.0.0.1:${port + 1}", admin = "127.0.0.1:${port + 2}" }
      auth.keys = ["main HS256 file:token.key"]
      cluster = { bootstrap = true, bootstrap_wait = "0s", shards = 1, replicas = 1 }
      disk = { ballast = "0", stall_max = "60s", scrub_interval = "1s" }
      failover = { suspect_after = "60s", quorum_age_max = "60s" }
      # An erasure waits for hold before it starts.
      gateway = { hold = "500ms", command_timeout = "25s" }`,
    );
  }

  async start(...flags: string[]): Promise<void> {
    const logPath = join(this.#folder, "node.log");
    const log = openSync(logPath, "a");
    this.#process = spawn(binary(), ["serve", "--config", "node.toml", ...flags], { ...this.#options(), stdio: ["ignore", log, log] });
    closeSync(log);
    const deadline = Date.now() + START_MS_MAX;
    while (!(await this.#isReady())) {
      if (!this.#isRunning() || Date.now() > deadline) throw new Error(`the node did not start:\n${readFileSync(logPath, "utf8")}`);
      await sleep(20);
    }
  }

  async kill(): Promise<void> {
    if (!this.#isRunning()) return;
    this.#process!.kill("SIGKILL");
    await once(this.#process!, "exit");
  }

  async wipe(): Promise<void> {
    await this.kill();
    rmSync(join(this.#folder, "data"), { recursive: true });
  }

  /** Runs the command line against this node. Paths are relative to the node's folder. */
  async command(token: string, ...args: string[]): Promise<void> {
    await promisify(execFile)(binary(), [...args, "--url", this.url], this.#options({ ROOMKEEPER_TOKEN: token }));
  }

  /** The content of the data directory. Throws if the node deletes a file meanwhile. */
  files(): Buffer[] {
    const entries = readdirSync(join(this.#folder, "data"), { recursive: true, withFileTypes: true });
    return entries.filter((entry) => entry.isFile()).map((entry) => readFileSync(join(entry.parentPath, entry.name)));
  }

  /** Keeps the developer's settings and profiles out. */
  #options(env: NodeJS.ProcessEnv = {}): { cwd: string; env: NodeJS.ProcessEnv } {
    return { cwd: this.#folder, env: { HOME: this.#folder, ...env } };
  }

  #isRunning(): boolean {
    return this.#process?.exitCode === null && this.#process.signalCode === null;
  }

  #isReady(): Promise<boolean> {
    return fetch(`${this.url}/readyz`).then(
      (reply) => reply.ok,
      () => false,
    );
  }
}
