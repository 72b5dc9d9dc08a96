/** Three nodes with tokens and the production's failure detectors. Their traffic to each other passes through proxies. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Item } from "../../src/wire.js";
import { SECRET, sign } from "../support/tokens.js";
import { TcpProxy } from "./proxy.js";
import { waitFor } from "./wait.js";

const NODES = 3;
const REQUEST_MS_MAX = 20_000;

export class Node {
  readonly name: string;
  readonly port: number;
  /** The other nodes dial this proxy. */
  readonly peerProxy: TcpProxy;
  readonly #args: string[];
  readonly #env: NodeJS.ProcessEnv;
  readonly #logFile: string;
  /** Undefined while the node is meant to be down. */
  #process: ChildProcess | undefined;

  constructor(index: number, firstPort: number, dataFolder: string, logFolder: string) {
    this.name = `node${index + 1}`;
    this.port = firstPort + 10 * index;
    this.peerProxy = new TcpProxy(this.port + 1, this.port + 3);
    this.#logFile = join(logFolder, `${this.name}.log`);
    const listen = ["--listen", "--listen-peer", "--listen-admin"].flatMap((flag, at) => [flag, `127.0.0.1:${this.port + at}`]);
    const role = index === 0 ? ["--bootstrap", "--initial-nodes", String(NODES)] : ["--join", `127.0.0.1:${firstPort + 3}`];
    this.#args = ["serve", "--data-dir", join(dataFolder, this.name), ...listen, ...role];
    this.#env = {
      PATH: process.env["PATH"],
      ROOMKEEPER_ADVERTISE_PEER: `127.0.0.1:${this.peerProxy.port}`,
      ROOMKEEPER_AUTH_KEYS: `main HS256 file:${join(dataFolder, "key")}`,
      ROOMKEEPER_CLUSTER_SECRET: "f".repeat(64),
      ROOMKEEPER_CLUSTER_SHARDS: String(NODES),
      ROOMKEEPER_CLUSTER_BOOTSTRAP_WAIT: "0s",
      ROOMKEEPER_DISK_BALLAST: "0",
      ROOMKEEPER_DISK_STALL_MAX: "60s",
    };
  }

  get pid(): number | undefined {
    return this.#process?.pid;
  }

  async start(): Promise<void> {
    const binary = process.env["ROOMKEEPER_BIN"];
    if (!binary) throw new Error("ROOMKEEPER_BIN: expected the path of the binary `roomkeeper`; `make browsers-short` sets it");
    await this.peerProxy.open();
    const log = openSync(this.#logFile, "a");
    // The kernel ends the node if the test is killed, even while the node is frozen.
    this.#process = spawn("setpriv", ["--pdeathsig", "KILL", "--", binary, ...this.#args], { env: this.#env, stdio: ["ignore", log, log] });
    closeSync(log);
  }

  async kill(): Promise<void> {
    const child = this.#process;
    this.#process = undefined;
    if (child?.kill("SIGKILL")) await once(child, "exit");
    this.peerProxy.close();
  }

  signal(signal: "SIGSTOP" | "SIGCONT"): void {
    this.#process?.kill(signal);
  }

  /** Throws if the node has ended by itself, or has panicked. */
  checkAlive(): void {
    const status = this.#process?.exitCode ?? this.#process?.signalCode ?? null;
    if (status !== null) throw new Error(`${this.name} ended with ${status}: see ${this.#logFile}`);
    if (readFileSync(this.#logFile).includes("panicked")) throw new Error(`${this.name} panicked: see ${this.#logFile}`);
  }

  /** Repeats a backend's request until it succeeds, and returns the body. */
  async request(path: string, init: RequestInit = {}): Promise<string> {
    const token = sign({
      sub: "backend",
      scopes: [{ rooms: "*", actions: ["create", "manage", "publish", "subscribe", "history", "presence"] }],
    });
    const headers = { Authorization: `Bearer ${token}` };
    let body = "";
    await waitFor(`answer to ${path} at ${this.name}`, async () => {
      try {
        const response = await fetch(`http://127.0.0.1:${this.port}${path}`, {
          ...init,
          headers,
          signal: AbortSignal.timeout(REQUEST_MS_MAX),
        });
        body = await response.text();
        return response.ok ? [] : [`${response.status} ${body}`];
      } catch (error) {
        this.checkAlive();
        return [String(error)];
      }
    });
    return body;
  }

  async readLog(room: string): Promise<Item[]> {
    const items: Item[] = [];
    for (let next = 1; ; ) {
      const page = JSON.parse(await this.request(`/v1/rooms/${room}/messages?limit=1000&from=${next}`)) as { items: Item[]; next: number };
      if (page.items.length === 0) return items;
      items.push(...page.items);
      next = page.next;
    }
  }
}

export class Cluster {
  readonly nodes: readonly Node[];
  readonly #folder = mkdtempSync(join(tmpdir(), "roomkeeper-browsers-"));

  constructor(firstPort: number, logFolder: string) {
    writeFileSync(join(this.#folder, "key"), SECRET, { mode: 0o600 });
    this.nodes = Array.from({ length: NODES }, (_, index) => new Node(index, firstPort, this.#folder, logFolder));
  }

  async start(): Promise<void> {
    for (const node of this.nodes) {
      await node.start();
      await node.request("/healthz");
    }
    await this.waitUntilReady();
  }

  async waitUntilReady(): Promise<void> {
    for (const node of this.nodes) {
      await node.request("/readyz");
      node.checkAlive();
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.kill()));
    rmSync(this.#folder, { recursive: true });
  }
}
