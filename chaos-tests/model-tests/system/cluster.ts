/** One node or three, with one shard. Of three nodes, one owns the room, and the others relay. */
import { Clock } from "./clock.js";
import { Node } from "./node.js";

/** The shard changes its owner only when a step asks for that. A killed node is noticed at once, because its port refuses connections. */
const STEADY_OWNER = `
  placement = { restore_after = "10m", replace_after = "1h", balance = false }
  raft = { shard_election_min = "2s", shard_election_max = "3s", meta_election_min = "2s", meta_election_max = "3s" }`;

export class Cluster {
  readonly nodes: Node[];
  readonly clock: Clock;
  /** How often all nodes were killed at once. */
  restarts = 0;
  #turn = 0;

  /** The nodes' ports are ten apart. */
  constructor(folder: string, port: number, size: number) {
    const founder = `cluster = { bootstrap = true, bootstrap_wait = "0s", shards = 1, replicas = ${size}, initial_nodes = ${size} }`;
    const joiner = `cluster.join = ["127.0.0.1:${port + 1}"]`;
    this.clock = new Clock(folder);
    this.nodes = Array.from({ length: size }, (_, index) => {
      const settings = (index === 0 ? founder : joiner) + (size > 1 ? STEADY_OWNER : "");
      return new Node({ folder, name: `node${index}`, port: port + 10 * index, settings, clock: this.clock });
    });
  }

  get running(): Node[] {
    return this.nodes.filter((node) => node.isRunning);
  }

  /** Each running node in turn. */
  next(): Node {
    const { running } = this;
    if (running.length === 0) throw new Error("all nodes have exited");
    return running[this.#turn++ % running.length]!;
  }

  /** All addresses, beginning with that of this node. */
  urlsFrom(index: number): string[] {
    return this.nodes.map((_, offset) => this.nodes[(index + offset) % this.nodes.length]!.url);
  }

  /** Starts the nodes that are not running. Only the first node gets the flags. */
  async start(...flags: string[]): Promise<void> {
    const stopped = this.nodes.filter((node) => !node.isRunning);
    await Promise.all(stopped.map((node) => node.start(...(node === this.nodes[0] ? flags : []))));
  }

  async kill(): Promise<void> {
    this.restarts++;
    await Promise.all(this.nodes.map((node) => node.stop("SIGKILL")));
  }

  async restartAhead(ms: number): Promise<void> {
    await this.kill();
    await this.clock.setAhead(ms);
    for (const node of this.nodes) node.trustClock();
    await this.start();
  }

  async wipe(): Promise<void> {
    await this.kill();
    for (const node of this.nodes) node.wipe();
  }
}
