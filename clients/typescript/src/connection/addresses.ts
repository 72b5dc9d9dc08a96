import type { Fetch } from "../platform/http.js";

/** A frozen node still accepts connections, so each attempt costs a whole timeout. It is tried last for this long. */
const AVOID_MS = 300_000;
/** Time limit for the list of nodes. */
const LEARN_MS = 10_000;
/** After this many failed requests for that list, only a new connection asks again: a proxy may block the route. */
const LEARN_FAILURES_MAX = 3;

/** Chooses the node to dial. Fallbacks are random, so that the clients of a failed node spread over the survivors. */
export class Addresses {
  readonly #fetch: Fetch;
  #current: string;
  readonly #all: Set<string>;
  /** The addresses that have failed in this round. A round tries each address once. */
  readonly #failed = new Set<string>();
  readonly #avoidedUntil = new Map<string, number>();
  #hasLearned = false;
  #learnFailures = 0;
  /** Whether the last call of `learn` got no answer, and is worth repeating. */
  shouldLearnAgain = false;

  constructor(urls: readonly string[], startsAtRandom: boolean, fetch: Fetch) {
    if (urls.length === 0) throw new TypeError("url: expected at least one address");
    const all = urls.map((url) => new URL(url).href.replace(/\/$/, ""));
    this.#fetch = fetch;
    this.#all = new Set(all);
    this.#current = startsAtRandom ? pick(all)! : all[0]!;
  }

  get current(): string {
    return this.#current;
  }

  get count(): number {
    return this.#all.size;
  }

  /** Adds the addresses of the other nodes, unless they are known. It asks the node for them if its `hello` has not `listed` them. */
  async learn(url: string, token: string | undefined, listed?: string[]): Promise<void> {
    this.shouldLearnAgain = false;
    if (this.#hasLearned) return;
    try {
      if (!listed) {
        const headers = token === undefined ? {} : { Authorization: `Bearer ${token}` };
        const answer = await this.#fetch(`${url}/v1/cluster`, { headers, timeoutMs: LEARN_MS });
        if (answer.status >= 400 && answer.status < 500) return;
        listed = ((await answer.json()) as { nodes: { url: string }[] }).nodes.map((node) => node.url);
      }
      const others = listed.map((other) => other.replace(/\/$/, ""));
      // If this address is a load balancer's, clients may not reach the nodes' own addresses.
      if (!others.includes(url)) return;
      const { protocol } = new URL(url);
      for (const other of others) if (other.startsWith(protocol)) this.#all.add(other);
      this.#hasLearned = true;
    } catch {
      // Without the list, only the configured addresses are tried.
      this.shouldLearnAgain = ++this.#learnFailures < LEARN_FAILURES_MAX;
    }
  }

  /** The node at this address is silent. */
  avoid(url: string): void {
    this.#avoidedUntil.set(url, Date.now() + AVOID_MS);
  }

  /** Makes this address the current one. */
  select(url: string): void {
    this.#all.add(url);
    this.#current = url;
  }

  /** The current address works. The others may recover before it fails, so a new round begins. */
  succeeded(): void {
    this.#avoidedUntil.delete(this.#current);
    this.#failed.clear();
  }

  /** Moves to another address, if there is one. */
  failed(): void {
    this.#failed.add(this.#current);
    if (this.#failed.size === this.#all.size) this.#failed.clear();
    const untried = [...this.#all].filter((url) => url !== this.#current && !this.#failed.has(url));
    const now = Date.now();
    const usableAt = (url: string) => Math.max(this.#avoidedUntil.get(url) ?? now, now);
    const earliest = Math.min(...untried.map(usableAt));
    this.#current = pick(untried.filter((url) => usableAt(url) === earliest)) ?? this.#current;
  }
}

function pick(urls: readonly string[]): string | undefined {
  return urls[Math.floor(Math.random() * urls.length)];
}
