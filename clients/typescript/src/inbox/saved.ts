import type { Account } from "../device/account.js";
import type { Vault } from "../storage/vault.js";

/** One value in the current user's cache. It may be missing or damaged. */
export class SavedValue<T> {
  #writes = 0;

  constructor(
    private readonly name: string,
    private readonly account: Account,
    private readonly vault: Vault,
  ) {}

  async read(): Promise<T | undefined> {
    if (!(await this.account.read()) || this.account.user === undefined) return undefined;
    return (await this.vault.list(this.#key))?.[0]?.[1] as T | undefined;
  }

  write(value: T): void {
    this.#writes++;
    if (this.account.user !== undefined) this.vault.cache([[this.#key, value]]);
  }

  /** Deletes the value and removes it from the medium, unless a later `write` comes first. */
  erase(): void {
    const writes = this.#writes;
    if (this.account.user !== undefined)
      void this.vault.rewrite((entries) => (writes === this.#writes ? entries.map(([key]) => [key, undefined]) : []), this.#key);
  }

  get #key(): string {
    return `m/${this.account.keyOf("")}/${this.name}`;
  }
}
