/** Three nodes with tokens and the production's failure detectors. Their traffic to each other passes through proxies. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { listenFlags, NodeProcess } from "../../../../tools/launcher.js";
import type { Item } from "../../src/wire/protocol.js";
import { SECRET, sign } from "../support/tokens.js";
import { TcpProxy } from "./proxy.js";
import { waitFor } from "./wait.js";

const NODES = 3;
const REQUEST_MS_MAX = 20_000;

export class Node extends NodeProcess {
  readonly port: number;
  /** The other nodes dial this proxy. */
  readonly peerProxy: TcpProxy;
  readonly #args: string[];
  readonly #env: NodeJS.ProcessEnv;

  constructor(index: number, firstPort: number, dataFolder: string, logFolder: string) {
    const name = `node${index + 1}`;
    super(name, join(logFolder, `${name}.log`));
    this.port = firstPort + 10 * index;
    this.peerProxy = new TcpProxy(this.port + 1, this.port + 3);
    const role = index === 0 ? ["--bootstrap", "--initial-nodes", String(NODES)] : ["--join", `127.0.0.1:${firstPort + 3}`];
    this.#args = ["serve", "--data-dir", join(dataFolder, name), ...listenFlags(this.port), ...role];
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

  async start(): Promise<void> {
    await this.peerProxy.open();
    this.launch({ args: this.#args, env: this.#env, endsWithParent: true });
  }

  async kill(): Promise<void> {
    await this.stop("SIGKILL");
    this.peerProxy.close();
  }

  /** Throws if the node has ended by itself, or has panicked. */
  checkAlive(): void {
    this.checkRunning();
    if (this.readOutput().includes("panicked")) throw new Error(`${this.name} panicked: see ${this.log}`);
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
    for (let next = 1; ;) {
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
