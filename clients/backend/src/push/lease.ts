/** Chooses the one process that sends. Two senders would only repeat pushes, so the lease needs no fencing. */
import { randomUUID } from "node:crypto";

import type { Nodes } from "../nodes.js";
import { PrivateRoom } from "./room.js";

export const RENEW_MS = 3000;
const EXPIRY_MS = 10_000;

export class Lease {
  readonly #id = randomUUID();
  readonly #room: PrivateRoom<{ holder: string | null }>;
  /** The last renewal by another process, and when this one first saw it. No two machines' clocks are compared. */
  #seen: { id: string; at: number } | undefined;

  constructor(nodes: Nodes, backendUser: string) {
    this.#room = new PrivateRoom(nodes, backendUser, "push-lease", { options: { retain_messages: 1 } });
  }

  /** Takes or renews the lease. Returns whether this process holds it. */
  async acquire(): Promise<boolean> {
    const page = await this.#room.readLast();
    if (!page) {
      await this.#room.open();
      return this.acquire();
    }
    const [renewal] = page.items;
    if (renewal?.data?.holder && renewal.data.holder !== this.#id) {
      if (this.#seen?.id !== renewal.id) this.#seen = { id: renewal.id, at: performance.now() };
      if (performance.now() - this.#seen.at < EXPIRY_MS) return false;
    }
    return this.#room.appendAfter(page, { holder: this.#id });
  }

  release(): Promise<void> {
    return this.#room.update((data) => (data?.holder === this.#id ? { holder: null } : undefined));
  }
}
