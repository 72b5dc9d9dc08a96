/** Learns from the user's private room `~USER:grants` that the user was added to a room or removed from it. */
import type { Account } from "./account.js";
import type { Connection } from "./connection.js";
import { RoomkeeperError } from "./errors.js";
import { backoff, pause } from "./time.js";
import type { Room, Unsubscribe } from "./types.js";
import type { Vault } from "./vault.js";
import { isUnknown } from "./wire.js";

/** If more notices are new, the client asks about every room that it has a copy of. */
const READ_MAX = 20;

export interface NoticesHost {
  room: (name: string) => Room;
  /** Names of the rooms in memory. */
  loaded: () => string[];
  /** The user's grants may have changed. */
  changed: () => void;
  /** Deletes the copy of a room if the server says that the user has no grant. `isNamed`: a notice has said so too. */
  verify: (room: string, isNamed: boolean) => Promise<void>;
}

export class Notices {
  #uses = 0;
  #joined: { readonly room: Room; readonly stop: Unsubscribe } | undefined;
  /** The offset after the last notice that was handled, by user. */
  readonly #next = new Map<string, number>();
  #checking = Promise.resolve();
  #isDue = false;

  constructor(
    private readonly account: Account,
    private readonly connection: Connection,
    private readonly vault: Vault,
    private readonly host: NoticesHost,
  ) {}

  /** Counts the reasons to hear of notices at once. Without one, they are read only after connecting. */
  use(used: boolean): void {
    this.#uses += used ? 1 : -1;
    this.follow();
  }

  /** Joins or leaves the current user's notices, as needed. */
  follow(): void {
    const { user } = this.account;
    const name = this.#uses > 0 && user !== undefined && this.connection.has("grants") ? noticesOf(user) : undefined;
    if (name === this.#joined?.room.name) return;
    this.#joined?.stop();
    this.#joined = undefined;
    if (name === undefined) return;
    const room = this.host.room(name);
    let heard: string | undefined;
    const look = () => {
      const { status, items } = room.getSnapshot();
      const newest = items.at(-1)?.id ?? "";
      if (status !== "live" || newest === heard) return;
      heard = newest;
      this.host.changed();
      this.check();
    };
    this.#joined = { room, stop: room.subscribe(look) };
    queueMicrotask(look);
  }

  /** Joins again if the room of the notices was missing or deleted. */
  retry(): void {
    this.#joined?.room.rejoin();
  }

  /** Deletes the copies of the rooms that the user has lost, also of those that are not open. */
  check(): void {
    if (this.#isDue || !this.connection.has("grants")) return;
    this.#isDue = true;
    this.#checking = this.#checking.then(async () => {
      this.#isDue = false;
      for (let tries = 0; this.connection.isOnline; tries++) {
        try {
          return await this.#check();
        } catch (error) {
          // A definite refusal: there are no notices yet, or this token has no private rooms.
          if (error instanceof RoomkeeperError && !isUnknown(error) && !error.retry) return;
          await pause(backoff(tries));
        }
      }
    });
  }

  async #check(): Promise<void> {
    const { account, connection, vault } = this;
    const { user } = account;
    if (user === undefined) return;
    const room = noticesOf(user);
    const key = `m/${account.keyOf("")}/notices`;
    const cached = account.cachedRooms((await vault.list("r/")) ?? []);
    const copies = new Set([...cached, ...this.host.loaded()].filter((name) => name !== room));
    if (copies.size === 0) return;
    const known = this.#next.get(user) ?? Number((await vault.list(key))?.[0]?.[1] ?? 1);
    const { items, next } = await connection.request("history", { room, from: { last: READ_MAX } });
    if (next === known) return void this.#next.set(user, next);
    const notices = items.filter(({ offset }) => offset >= known).map(({ data }) => data as { type?: string; room?: string } | undefined);
    const named = new Set(notices.map((notice) => notice?.type === "revoked" && notice.room));
    const hasAll = notices.length === next - known;
    for (const name of copies) {
      if (user !== account.user) return;
      if (named.has(name) || !hasAll) await this.host.verify(name, named.has(name));
    }
    if (user !== account.user) return;
    this.#next.set(user, next);
    vault.cache([[key, next]]);
  }
}

function noticesOf(user: string): string {
  return `~${user.replaceAll("%", "%25").replaceAll(":", "%3A")}:grants`;
}
