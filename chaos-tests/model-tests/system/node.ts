/** A real node, which keeps its address when it is restarted, restored or replaced. */

import { execFile } from "node:child_process";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { SECRET } from "../../../clients/typescript/test/support/tokens.js";
import { binaryUnderTest, NodeProcess } from "../../../tools/launcher.js";
import type { Clock } from "./clock.js";
import { API_KEY } from "./tokens.js";

const POLLING = { intervalMs: 20, timeoutMs: 60_000 };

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

export class Node extends NodeProcess {
  readonly url: string;
  readonly adminUrl: string;
  readonly #folder: string;
  readonly #clock: Clock;

  constructor({ folder, name, port, settings, clock }: NodeOptions) {
    super(name, join(folder, `${name}.log`), POLLING);
    this.url = `http://127.0.0.1:${port}`;
    this.adminUrl = `http://127.0.0.1:${port + 2}`;
    this.#folder = folder;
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

  async start(...flags: string[]): Promise<void> {
    this.launch({ args: ["serve", "--config", `${this.name}.toml`, ...flags], ...this.#options() });
    await this.waitForAnswer(`${this.url}/readyz`);
  }

  /** Spares a stopped node the ten minutes in which it would doubt its clock after a long downtime. */
  trustClock(): void {
    rmSync(join(this.#folder, this.name, "last-run"), { force: true });
  }

  /** Deletes the data of a stopped node. */
  wipe(): void {
    rmSync(join(this.#folder, this.name), { recursive: true });
  }

  /** Runs the command line against this node. Paths are relative to the cluster's folder. */
  async command(token: string, ...args: string[]): Promise<void> {
    await promisify(execFile)(binaryUnderTest(), [...args, "--url", this.url], this.#options({ ROOMKEEPER_TOKEN: token }));
  }

  /** The content of the data directory. Throws if the node deletes a file meanwhile. */
  files(): Buffer[] {
    const entries = readdirSync(join(this.#folder, this.name), { recursive: true, withFileTypes: true });
    return entries.filter((entry) => entry.isFile()).map((entry) => readFileSync(join(entry.parentPath, entry.name)));
  }

  /** Keeps the developer's settings and profiles out. */
  #options(env: NodeJS.ProcessEnv = {}): { cwd: string; env: NodeJS.ProcessEnv } {
    return { cwd: this.#folder, env: { HOME: this.#folder, ...this.#clock.env, ...env } };
  }
}
