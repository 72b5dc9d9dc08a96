/** The backend's access to Roomkeeper: it signs tokens, and calls the HTTP API. */
import { type KeyObject, sign } from "node:crypto";

import { BACKEND } from "../app/model.ts";

export class HttpError extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** Without `create` and `manage`, users can neither claim a room's name nor enter a room without a grant. */
export const MEMBER = ["publish", "subscribe", "history", "presence"];

export class Cluster {
  nodes: string[];
  /** Requests start at the node that answered last, so that a frozen one does not delay them all. */
  #first = 0;
  readonly #key: KeyObject | undefined;

  /** @param key the private key named `main` in the nodes' `auth.keys`; none if the cluster asks for no tokens */
  constructor(url: string, key?: KeyObject) {
    this.nodes = [url];
    this.#key = key;
  }

  /** A JWT for the chat's rooms, valid for an hour. */
  token(sub: string, actions: string[], claims: object = {}): string | undefined {
    if (!this.#key) return undefined;
    const exp = Math.floor(Date.now() / 1000) + 3600;
    const parts = [
      { alg: "EdDSA", kid: "main" },
      { sub, exp, scopes: [{ rooms: "team:*", actions }], ...claims },
    ];
    const content = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
    return `${content}.${sign(null, Buffer.from(content), this.#key).toString("base64url")}`;
  }

  /** Learns the addresses of the other nodes. */
  async discover(): Promise<void> {
    const { nodes } = await this.request<{ nodes: { url: string }[] }>("GET", "/v1/cluster");
    this.nodes = nodes.map(({ url }) => url);
  }

  /** Tries each node until one answers, so the request must be idempotent. Throws an `HttpError`. */
  async request<Reply>(method: string, path: string, body?: object): Promise<Reply> {
    const token = this.token(BACKEND, [...MEMBER, "create", "manage"]);
    const identity = token ? { Authorization: `Bearer ${token}` } : { "Roomkeeper-User": BACKEND };
    const request = { method, headers: { ...identity, "Content-Type": "application/json" }, body: body ? JSON.stringify(body) : null };
    let failure = "";
    for (const node of [...this.nodes.slice(this.#first), ...this.nodes.slice(0, this.#first)]) {
      try {
        const response = await fetch(node + path, { ...request, signal: AbortSignal.timeout(10_000) });
        const reply = await response.json();
        if (response.status < 500) this.#first = this.nodes.indexOf(node);
        if (response.ok) return reply;
        throw new HttpError(response.status, reply.error.message);
      } catch (error) {
        if (error instanceof HttpError && error.status < 500) throw error;
        failure = `${node}: ${(error as Error).message}`;
      }
    }
    throw new HttpError(503, `Roomkeeper is unavailable (${failure})`);
  }

  /** Reads all pages of a list, such as that of the `rooms`. */
  async list<Row>(path: string, field: string, query: Record<string, string> = {}): Promise<Row[]> {
    const rows: Row[] = [];
    for (const search = new URLSearchParams(query); ; ) {
      const page = await this.request<Record<string, Row[]> & { next?: string }>("GET", `${path}?${search}`);
      rows.push(...(page[field] ?? []));
      if (page.next === undefined) return rows;
      search.set("after", page.next);
    }
  }
}
