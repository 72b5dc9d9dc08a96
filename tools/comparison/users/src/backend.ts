/** The application's backend, which uses the HTTP API. */
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type Cluster, MEMBER, REPOSITORY } from "./cluster.js";
import type { Node } from "./node.js";
import { TEXT_LENGTH } from "./typing.js";
import { Random, range, waitFor } from "./util.js";

/** Without mentions, which the app would treat differently. */
const CHAT_LOG = readFileSync(join(REPOSITORY, "examples/logs/ubuntu-2008-04-20.txt"), "utf8").replace(/[^ -?A-~]+/g, " ");
const random = new Random();

/** The content of a message: a piece of a real chat log. */
export function chatLine(): { type: "say"; text: string } {
  const start = random.below(CHAT_LOG.length - TEXT_LENGTH);
  return { type: "say", text: CHAT_LOG.slice(start, start + TEXT_LENGTH) };
}

export class Backend {
  readonly #cluster: Cluster;
  #requests = 0;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  async create(room: string): Promise<void> {
    await this.#request("PUT", `/${room}`, { options: { access: "granted" } });
  }

  async grant(room: string, user: string): Promise<void> {
    await this.#request("POST", `/${room}/grant`, { user, actions: MEMBER });
  }

  /** Publishes messages, and returns the offset of the last. */
  async post(room: string, count = 1): Promise<number> {
    const messages = range(count).map(() => ({ id: randomUUID(), data: chatLine() }));
    const { offsets }: { offsets: number[] } = JSON.parse(await this.#request("POST", `/${room}/messages`, { messages }));
    return offsets.at(-1)!;
  }

  async roomsOwnedBy(node: Node, prefix = "team:"): Promise<Set<string>> {
    const id: number = JSON.parse(await this.#cluster.get(`${node.url}/healthz`)).node;
    const owned = new Set<string>();
    const query = new URLSearchParams({ prefix, limit: "1000" });
    for (;;) {
      const page: { rooms: { room: string; owner: number }[]; next?: string } = JSON.parse(await this.#request("GET", `?${query}`));
      for (const { room, owner } of page.rooms) if (owner === id) owned.add(room);
      if (page.next === undefined) return owned;
      query.set("after", page.next);
    }
  }

  /** Repeats an idempotent request at the running nodes, until it has a definite result. `path` follows `/v1/rooms`. */
  async #request(method: string, path: string, fields?: object): Promise<string> {
    const target = method === "GET" ? path : `${path}?route=proxy`;
    let body = "";
    await waitFor(`an answer to ${method} ${path}`, async () => {
      this.#cluster.checkRunning();
      const running = this.#cluster.nodes.filter((node) => node.pid !== undefined);
      const { url } = running[this.#requests++ % running.length]!;
      const request = this.#cluster.fetch(`${url}/v1/rooms${target}`, { method, body: JSON.stringify(fields) });
      // A node may close a kept connection just as it is used again.
      const response = await request.catch(() => undefined);
      if (response === undefined) return false;
      body = await response.text();
      if (response.ok) return true;
      const { error }: { error: { code: string; retry: boolean } } = JSON.parse(body);
      if (error.retry) return false;
      // An earlier attempt has created the room.
      if (error.code === "already_exists") return true;
      throw new Error(`${method} ${path}: ${body}`);
    });
    return body;
  }
}
