/** Follows the list of the users whom this user has blocked. The server leaves them out of summaries, so a joined room must do the same. */

import type { Account } from "../device/account.js";
import type { RoomState } from "../room/state.js";
import type { Unsubscribe } from "../types/values.js";
import { ownRoomOf } from "../wire/protocol.js";
import { NOBODY } from "../wire/roles.js";

export interface BlocksHost {
  /** Opens a room with pages of one message. */
  room: (name: string) => RoomState<unknown>;
  /** `users` or `isCurrent` has changed. */
  changed: () => void;
}

export class Blocks {
  /** It remains the same object until the list changes. */
  users = NOBODY;
  /** False while the server may have a newer list. A user whose room is missing or refused has none. */
  isCurrent = false;
  #joined: { readonly name: string; readonly stop: Unsubscribe } | undefined;

  constructor(
    private readonly account: Account,
    private readonly host: BlocksHost,
  ) {}

  /** Joins or leaves the current user's list. */
  follow(isNeeded: boolean): void {
    const { user } = this.account;
    const name = isNeeded && user !== undefined ? ownRoomOf(user, "blocks") : undefined;
    if (name === this.#joined?.name) return;
    this.#joined?.stop();
    this.#joined = undefined;
    this.#show([], false);
    if (name === undefined) return;
    const { api } = this.host.room(name);
    const look = () => {
      if (name !== this.#joined?.name) return;
      const { status, messages } = api.getSnapshot();
      // The last message is the whole list.
      const { users } = Object(messages.findLast(({ state }) => state === "stored")?.data);
      this.#show(Array.isArray(users) ? users : [], status === "live" || status === "failed" || status === "deleted");
    };
    this.#joined = { name, stop: api.subscribe(look) };
    queueMicrotask(look);
  }

  #show(users: readonly string[], isCurrent: boolean): void {
    const isSame = JSON.stringify([...new Set(users)]) === JSON.stringify([...this.users]);
    if (isSame && isCurrent === this.isCurrent) return;
    if (!isSame) this.users = new Set(users);
    this.isCurrent = isCurrent;
    this.host.changed();
  }
}
