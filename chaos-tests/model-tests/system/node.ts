/** A real node, which keeps its address when it is restarted, restored or replaced. */

import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { SECRET } from "../../../clients/typescript/test/support/tokens.js";
import type { Clock } from "./clock.js";
import { API_KEY } from "./tokens.js";

const START_MS_MAX = 60_000;
const PROBE_MS_MAX = 10_000;

function binary(): string {
  const path = process.env["ROOMKEEPER_BIN"];
  if (!path) throw new Error("ROOMKEEPER_BIN: expected the path of the binary `roomkeeper`; `make model` sets it");
  return path;
}

interface NodeOptions {
  /** All nodes of a cluster share it. */
  folder: string;
  name: string;
  /** The first of its three ports. */
  port: number;
  /** The settings that depend on the cluster's size, and on the node's place in it. */
  settings: string;
  clock: Clock;
}

export class Node {
  readonly url: string;
  readonly adminUrl: string;
  readonly #folder: string;
  readonly #name: string;
  readonly #clock: Clock;
  #process: ChildProcess | undefined;

  constructor({ folder, name, port, settings, clock }: NodeOptions) {
    this.url = `http://127.0.0.1:${port}`;
    this.adminUrl = `http://127.0.0.1:${port + 2}`;
    this.#folder = folder;
    this.#name = name;
    this.#clock = clock;
    writeFileSync(join(folder, "token.key"), SECRET, { mode: 0o600 });
    writeFileSync(
      join(folder, `${name}.toml`),
      `data_dir = "${name}"
      listen = { client = "127.0.0.1:${port}", peer = "127.0.0.1:${port + 1}", admin = "127.0.0.1:${port + 2}" }
      auth.keys = ["main HS256 file:token.key"]
      disk = { ballast = "0", stall_max = "60s", scrub_interval = "1s" }
      failover = { suspect_after = "60s", quorum_age_max = "60s" }
      # An erasure waits for hold before it starts.
      gateway = { hold = "500ms", command_timeout = "25s" }
      ${settings}

      [centrifuge]
      enabled = true
      key = "main"
      api_key = "${API_KEY}"
      scopes = [{ rooms = "*", actions = ["create"] }]
      subscriber_actions = ["publish", "history"]`,
    );
  }

  get isRunning(): boolean {
    return this.#process?.exitCode === null && this.#process.signalCode === null;
  }

  async start(...flags: string[]): Promise<void> {
    const logPath = join(this.#folder, `${this.#name}.log`);
    const log = openSync(logPath, "a");
    const args = ["serve", "--config", `${this.#name}.toml`, ...flags];
    this.#process = spawn(binary(), args, { ...this.#options(), stdio: ["ignore", log, log] });
    closeSync(log);
    const deadline = Date.now() + START_MS_MAX;
    while (!(await this.#isReady())) {
      if (!this.isRunning || Date.now() > deadline) throw new Error(`a node did not start:\n${readFileSync(logPath, "utf8")}`);
      await sleep(20);
    }
  }

  /** With SIGTERM, the node hands its shards over first. */
  async kill(signal: "SIGKILL" | "SIGTERM" = "SIGKILL"): Promise<void> {
    if (!this.isRunning) return;
    this.#process!.kill(signal);
    await once(this.#process!, "exit");
  }

  /** Spares a stopped node the ten minutes in which it would doubt its clock after a long downtime. */
  trustClock(): void {
    rmSync(join(this.#folder, this.#name, "last-run"), { force: true });
  }

  /** Deletes the data of a stopped node. */
  wipe(): void {
    rmSync(join(this.#folder, this.#name), { recursive: true });
  }

  /** Runs the command line against this node. Paths are relative to the cluster's folder. */
  async command(token: string, ...args: string[]): Promise<void> {
    await promisify(execFile)(binary(), [...args, "--url", this.url], this.#options({ ROOMKEEPER_TOKEN: token }));
  }

  /** The content of the data directory. Throws if the node deletes a file meanwhile. */
  files(): Buffer[] {
    const entries = readdirSync(join(this.#folder, this.#name), { recursive: true, withFileTypes: true });
    return entries.filter((entry) => entry.isFile()).map((entry) => readFileSync(join(entry.parentPath, entry.name)));
  }

  /** Keeps the developer's settings and profiles out. */
  #options(env: NodeJS.ProcessEnv = {}): { cwd: string; env: NodeJS.ProcessEnv } {
    return { cwd: this.#folder, env: { HOME: this.#folder, ...this.#clock.env, ...env } };
  }

  #isReady(): Promise<boolean> {
    return fetch(`${this.url}/readyz`, { signal: AbortSignal.timeout(PROBE_MS_MAX) }).then(
      (reply) => reply.ok,
      () => false,
    );
  }
}
