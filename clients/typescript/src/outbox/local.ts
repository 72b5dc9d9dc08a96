/** `localStorage`, which is synchronous and has its own quota. It takes what the disk cannot. Other tabs see a write a moment later. */
import type { LocalStorage, Sharing } from "../platform/sharing.js";

/** The keys with one prefix. Where the browser blocks `localStorage`, there are none. */
export class LocalArea {
  readonly #storage: LocalStorage | undefined;

  constructor(
    private readonly prefix: string,
    sharing: Sharing,
  ) {
    try {
      this.#storage = sharing.localStorage?.();
    } catch {
      // `set` reports it.
    }
  }

  isWrittenBy({ key, newValue }: { key: string | null; newValue: string | null }): boolean {
    return newValue !== null && key?.startsWith(this.prefix) === true;
  }

  keys(): string[] {
    const all = Object.keys(this.#storage ?? {});
    return all.filter((key) => key.startsWith(this.prefix)).map((key) => key.slice(this.prefix.length));
  }

  /** A value that is not a JSON array counts as an empty one. */
  get(key: string): unknown[] {
    try {
      const value: unknown = JSON.parse(this.#storage?.getItem(this.prefix + key) ?? "[]");
      return Array.isArray(value) ? value : [];
    } catch {
      return [];
    }
  }

  /** An empty list deletes the key. Returns false if `localStorage` is blocked or full. */
  set(key: string, list: readonly unknown[]): boolean {
    try {
      if (list.length === 0) this.#storage?.removeItem(this.prefix + key);
      else this.#storage?.setItem(this.prefix + key, JSON.stringify(list));
      return this.#storage !== undefined;
    } catch {
      return false;
    }
  }
}

/** Twice the groups of the largest publish. */
const IDS_MAX = 2_000;

/** The last ids that a user's tabs have added. Without `localStorage`, only this tab knows them. */
export class RecentIds {
  readonly #area: LocalArea | undefined;
  #unsaved: readonly unknown[] = [];

  constructor(
    area: LocalArea | undefined,
    private readonly user: () => string | undefined,
  ) {
    this.#area = area;
  }

  read(): Set<unknown> {
    return new Set([...(this.#area?.get(this.user() ?? "") ?? []), ...this.#unsaved]);
  }

  add(ids: readonly string[]): void {
    if (ids.length > 0) this.#write([...new Set([...this.read(), ...ids])].slice(-IDS_MAX));
  }

  /** Removes these ids, and returns those that were there. */
  take(ids: readonly string[]): string[] {
    if (ids.length === 0) return [];
    const known = this.read();
    const taken = ids.filter((id) => known.delete(id));
    if (taken.length > 0) this.#write([...known]);
    return taken;
  }

  clear(): void {
    this.#write([]);
  }

  #write(ids: readonly unknown[]): void {
    this.#unsaved = this.#area?.set(this.user() ?? "", ids) ? [] : ids;
  }
}
