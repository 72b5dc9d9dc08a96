import { Store } from "../base/store.js";
import type { Member, PresenceSnapshot } from "../types/members.js";
import type { Presence } from "../wire/protocol.js";

/** The members of a room, assembled from full lists and changes. */
export class People {
  isUsed = false;
  readonly store: Store<PresenceSnapshot>;
  readonly #members = new Map<string, Member>();
  #count = 0;
  #isSettled = false;

  constructor(onUse: (used: boolean) => void) {
    this.store = new Store(
      () => ({ members: [...this.#members.values()], count: this.#count, settled: this.#isSettled }),
      (used) => {
        this.isUsed = used;
        onUse(used);
      },
    );
  }

  push({ members, joined = [], left = [], count, settled = true }: Presence): void {
    if (members) this.#members.clear();
    for (const member of left) this.#members.delete(key(member));
    for (const member of members ?? joined) this.#members.set(key(member), member);
    this.#count = count ?? this.#members.size;
    if (this.#count > this.#members.size) this.#members.clear();
    this.#isSettled = settled;
    this.store.changed();
  }

  /** Marks the list as possibly outdated. */
  unsettle(): void {
    this.#isSettled = false;
    this.store.changed();
  }
}

function key({ user, device }: Member): string {
  return JSON.stringify([user, device]);
}
