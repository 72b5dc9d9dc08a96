/** Runs the observers. They have their own process, because the users' one thread falls behind when hundreds of users reconnect. */
import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { MEMBER } from "./cluster.js";
import type { Company } from "./company.js";
import type { Command, Observation, Plan } from "./observer.js";
import { range, waitFor } from "./util.js";

const WARM_UP_MS = 2_000;

export class Observers {
  readonly #process: ChildProcess;
  readonly #ended = new AbortController();

  private constructor(plan: Plan) {
    this.#process = fork(join(import.meta.dirname, "observer.js"), [JSON.stringify(plan)], { execArgv: [] });
    this.#process.once("exit", () => this.#ended.abort());
  }

  /** Connects new observers. `name` makes the names of their users and rooms unique. */
  static async start(company: Company, name: string): Promise<Observers> {
    const observers = new Observers(await prepare(company, name));
    await observers.watch(() => sleep(WARM_UP_MS));
    return observers;
  }

  /** Times the messages that the observers write during an action. Fails unless each reaches all of them. */
  async watch(action: () => Promise<unknown>): Promise<Observation> {
    await this.#ask({ kind: "start" });
    await action();
    return this.#ask<Observation>({ kind: "finish" });
  }

  /** Writes to the rooms of the node with this index now, so that a message waits through all of its failover. */
  probe(node: number): void {
    this.#process.send({ kind: "probe", node } satisfies Command);
  }

  stop(): void {
    this.#process.disconnect();
  }

  async #ask<Reply>(command: Command): Promise<Reply> {
    this.#process.send(command);
    const [reply] = await once(this.#process, "message", { signal: this.#ended.signal }).catch((cause) => {
      throw new Error("the observers' process has ended", { cause });
    });
    return reply;
  }
}

/** Creates rooms until each node owns two, and grants the observers those. Further rooms fill their inboxes to the users' size. */
async function prepare({ backend, cluster, options }: Company, name: string): Promise<Plan> {
  const prefix = `team:private.observed-${name}.`;
  const rooms: string[] = [];
  let pairs: string[][] = [];
  await waitFor("each node to own two rooms of the observers", async () => {
    const added = range(options.rooms).map((index) => prefix + (rooms.length + index));
    for (const room of added) await backend.create(room);
    rooms.push(...added);
    await cluster.settle();
    pairs = await Promise.all(cluster.nodes.map(async (node) => [...(await backend.roomsOwnedBy(node, prefix))].slice(0, 2)));
    return pairs.every((pair) => pair.length === 2);
  });
  const users = cluster.nodes.map((_, index) => `observer-${name}-${index}`);
  const used = pairs.flat();
  const inbox = [...new Set([...used, ...rooms])].slice(0, Math.max(options.rooms, used.length));
  for (const room of inbox) await Promise.all(users.map((user) => backend.grant(room, user)));
  return {
    sdk: options.sdk,
    urls: cluster.nodes.map((node) => node.url),
    tokens: users.map((user) => cluster.token(user, MEMBER)),
    open: pairs.map((pair) => pair[0]!),
    listed: pairs.map((pair) => pair[1]!),
  };
}
