import type { Group } from "./group.js";

/** The undelivered groups that the application knows of, so that `drained` and `close` do not reject for them again. */
export class Reported {
  /** By group: the number of the first report that had it. */
  readonly #groups = new Map<string, number>();
  #reports = 0;

  constructor(private readonly exists: (id: string) => unknown) {}

  add(groups: readonly Group[], report = ++this.#reports): void {
    for (const id of this.#groups.keys()) if (!this.exists(id)) this.forget(id);
    for (const { id } of groups) if (!this.#groups.has(id)) this.#groups.set(id, report);
  }

  /** Adds groups that no call is to report, not even one that waits already. */
  ignore(groups: readonly Group[]): void {
    this.add(groups, 0);
  }

  forget(id: string): void {
    this.#groups.delete(id);
  }

  /** Returns a test for whether a group was unreported at this moment. So all calls that wait at the same time learn of it. */
  watch(): (group: Group) => boolean {
    const reports = this.#reports;
    return ({ id }) => (this.#groups.get(id) ?? Number.POSITIVE_INFINITY) > reports;
  }
}
