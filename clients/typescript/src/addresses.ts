/** Chooses the node to dial. Fallbacks are random, so that the clients of a failed node spread over the survivors. */
export class Addresses {
  #current: string;
  readonly #all: Set<string>;
  /** Those that have failed in this round. A round tries each address once. */
  readonly #failed = new Set<string>();

  constructor(urls: readonly string[], startsAtRandom: boolean) {
    if (urls.length === 0) throw new TypeError("url: expected at least one address");
    const all = urls.map((url) => new URL(url).href.replace(/\/$/, ""));
    this.#all = new Set(all);
    this.#current = startsAtRandom ? pick(all)! : all[0]!;
  }

  get current(): string {
    return this.#current;
  }

  get count(): number {
    return this.#all.size;
  }

  add(url: string): void {
    this.#all.add(url);
  }

  /** Makes this address the current one. */
  select(url: string): void {
    this.add(url);
    this.#current = url;
  }

  /** The current address works. The others may recover before it fails, so a new round begins. */
  succeeded(): void {
    this.#failed.clear();
  }

  /** Moves to another address, if there is one. */
  failed(): void {
    this.#failed.add(this.#current);
    if (this.#failed.size === this.#all.size) this.#failed.clear();
    this.#current = pick([...this.#all].filter((url) => url !== this.#current && !this.#failed.has(url))) ?? this.#current;
  }
}

function pick(urls: readonly string[]): string | undefined {
  return urls[Math.floor(Math.random() * urls.length)];
}
