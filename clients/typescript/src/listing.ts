/** Lists of rooms: one page on request, and the user's granted rooms as a store. */
import type { Account } from "./account.js";
import type { Connection } from "./connection.js";
import { RoomkeeperError } from "./errors.js";
import type { Expiry } from "./expiry.js";
import type { KnownRooms } from "./known.js";
import type { Notices } from "./notices.js";
import { toItem } from "./rows.js";
import { Store } from "./store.js";
import { background } from "./time.js";
import type { Client, GrantedRooms, GrantedRoomsSnapshot, Item, RoomInfo } from "./types.js";
import type { Vault } from "./vault.js";
import { type Commands, READER, type RoomEntry } from "./wire.js";

/** No notice announces a message, so the rooms that are not joined are listed again this often. */
const REFRESH_MS = 30_000;

type Query = NonNullable<Parameters<Client["rooms"]>[0]>;

export async function listRooms(connection: Connection, query: Query): ReturnType<Client["rooms"]> {
  const isExtended = query.granted || query.last;
  if (isExtended) connection.require("grants");
  const { rooms, next } = await ask(connection, { ...query, consumer: READER }).catch((error: RoomkeeperError) => {
    // A cluster refuses `consumer` until its upgrade is finished.
    if (isExtended || error.code !== "bad_request") throw error;
    return ask(connection, query);
  });
  return { rooms: await Promise.all(rooms.map((entry) => toInfo(connection, entry))), ...(next !== undefined && { next }) };
}

async function ask(connection: Connection, query: Commands["rooms"][0]): Promise<Commands["rooms"][1]> {
  const retry = connection.retrying({ kind: "list" });
  for (;;) {
    try {
      return await retry.track(connection.request("rooms", query));
    } catch (error) {
      // Some rooms have no owner for a moment when a node has failed.
      if (!(error instanceof RoomkeeperError) || !error.retry || !connection.isOnline) throw error;
      await retry.wait(error);
    }
  }
}

async function toInfo(connection: Connection, entry: RoomEntry): Promise<RoomInfo> {
  const { room: name, messages, members, owner, actions, last, retain_ms: retainMs } = entry;
  const { user } = connection.state.getSnapshot();
  return {
    name,
    messages,
    unread: entry.unread ?? (await countUnread(connection, entry)),
    ...(members !== undefined && { members }),
    ...(owner !== undefined && { owner }),
    ...(retainMs !== undefined && { retainMs }),
    ...(actions && { actions }),
    ...(last && { last: toItem(last, undefined, { parse: (data) => data, isOwn: (from) => from === user }) }),
  };
}

/** For servers that do not count. Committing 0 changes nothing and returns the cursor. */
function countUnread(connection: Connection, { room, messages, next }: RoomEntry): Promise<number> {
  return connection.request("commit", { room, consumer: READER, offset: 0 }).then(
    ({ committed }) => Math.min(messages, next - 1 - committed),
    // The user may see the room, but not read it.
    () => 0,
  );
}

/** What a joined room knows better than the list. */
export interface Summary {
  readonly unread: number;
  readonly last: Item | undefined;
  readonly retainMs: number | undefined;
}

/** A room, as the list sees it. */
export interface Listed {
  readonly name: string;
  /** `undefined` unless the room is live. */
  readonly summary: Summary | undefined;
  markRead: (offset: number) => void;
}

export class GrantedList {
  readonly api: GrantedRooms;
  readonly #store: Store<GrantedRoomsSnapshot>;
  #rooms = new Map<string, RoomInfo>();
  #status: GrantedRoomsSnapshot["status"] = "idle";
  #error: RoomkeeperError | undefined;
  #isUsed = false;
  /** Counts the changes of the user. What was read for an earlier one is ignored. */
  #resets = 0;
  /** The last listing, and the one that has not begun. */
  #last = Promise.resolve();
  #next: Promise<void> | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;

  /** @param loaded returns a room if it is in memory */
  constructor(
    private readonly account: Account,
    private readonly connection: Connection,
    private readonly vault: Vault,
    private readonly notices: Notices,
    private readonly known: KnownRooms,
    private readonly expiry: Expiry,
    private readonly loaded: (name: string) => Listed | undefined,
  ) {
    this.#store = new Store(
      () => ({ status: this.#status, rooms: [...this.#rooms.values()], ...(this.#error && { error: this.#error }) }),
      (used) => this.#use(used),
    );
    this.api = { subscribe: this.#store.subscribe, getSnapshot: this.#store.getSnapshot, refresh: () => this.refresh() };
  }

  /** Lists the rooms again, if something subscribes. Calls during a listing share the next one. */
  refresh(): Promise<void> {
    if (!this.#next) {
      this.#last = this.#last.then(() => {
        this.#next = undefined;
        return this.#list();
      });
      this.#next = this.#last;
    }
    return this.#next;
  }

  offline(): void {
    clearTimeout(this.#timer);
    if (this.#status === "live") this.#show("stale");
  }

  /** The user has changed or signed out. */
  reset(): void {
    this.#resets++;
    this.#rooms = new Map();
    this.#show(this.#isUsed ? "loading" : "idle");
    void this.refresh();
  }

  /** The user cannot read this room any more. It returns with the next list if the grant still allows something else. */
  remove(name: string): void {
    if (!this.#rooms.delete(name)) return;
    this.#store.changed();
    this.#save();
    void this.refresh();
  }

  /** Takes the unread count and the last message from a joined room. */
  update(room: Listed): void {
    const known = this.#rooms.get(room.name);
    const summary = known && room.summary;
    if (!summary) return;
    const { unread, last = known.last, retainMs } = summary;
    if (retainMs !== known.retainMs || unread !== known.unread || JSON.stringify(last) !== JSON.stringify(known.last)) {
      const { retainMs: former, ...rest } = known;
      this.#rooms.set(room.name, { ...rest, unread, ...(last && { last }), ...(retainMs !== undefined && { retainMs }) });
      this.#expire(room.name);
      this.#store.changed();
    }
    // The server counts own and redacted messages too, which would show as unread once the room is left.
    if (unread === 0 && summary.last) room.markRead(summary.last.kind === "gap" ? summary.last.last : summary.last.offset!);
  }

  /** Removes a last message that was redacted. */
  redact(name: string, ids: ReadonlySet<string>): void {
    const last = this.#rooms.get(name)?.last;
    if (last?.kind === "message" && ids.has(last.id)) this.outdated(name);
  }

  /** Removes a room's last message until the next list. */
  outdated(name: string): void {
    this.#dropLast(name);
    void this.refresh();
  }

  /** Removes a room's last message when it has expired. */
  #expire(name: string): void {
    const { last, retainMs } = this.#rooms.get(name) ?? {};
    if (last?.kind !== "message") return;
    if (this.expiry.hasExpired(last.time, retainMs)) this.#dropLast(name);
    else this.expiry.schedule(`last/${name}`, last.time, retainMs, () => this.#expire(name));
  }

  #dropLast(name: string): void {
    const known = this.#rooms.get(name);
    if (!known) return;
    const { last, ...rest } = known;
    this.#rooms.set(name, rest);
    this.#store.changed();
  }

  #use(used: boolean): void {
    this.#isUsed = used;
    this.notices.use(used);
    clearTimeout(this.#timer);
    this.#show(!used ? "idle" : this.#rooms.size > 0 ? "stale" : "loading");
    void this.refresh();
  }

  async #list(): Promise<void> {
    const resets = this.#resets;
    const isOver = () => resets !== this.#resets || !this.#isUsed;
    if (this.#status === "loading") await this.#load(isOver);
    if (isOver() || !this.connection.isOnline) return;
    try {
      const rooms: RoomInfo[] = [];
      let after: string | undefined;
      do {
        const page = await listRooms(this.connection, { granted: true, last: true, limit: 1_000, ...(after !== undefined && { after }) });
        if (isOver()) return;
        rooms.push(...page.rooms);
        after = page.next;
      } while (after !== undefined);
      this.#rooms = new Map(rooms.map((room) => [room.name, room]));
      void this.known.addPrivate([...this.#rooms.keys()]);
      for (const { name } of rooms) this.#expire(name);
      for (const room of rooms.flatMap(({ name }) => this.loaded(name) ?? [])) this.update(room);
      this.#show("live");
      this.#save();
    } catch (error) {
      if (!(error instanceof RoomkeeperError)) throw error;
      if (isOver() || !this.connection.isOnline) return;
      this.#show("failed", error);
    }
    clearTimeout(this.#timer);
    this.#timer = background(() => {
      this.notices.retry();
      void this.refresh();
    }, REFRESH_MS);
  }

  async #load(isOver: () => boolean): Promise<void> {
    if (!(await this.account.read()) || this.account.user === undefined) return;
    const saved = (await this.vault.list(this.#key))?.[0]?.[1];
    if (isOver() || !Array.isArray(saved)) return;
    this.#rooms = new Map((saved as RoomInfo[]).map((room) => [room?.name, room]));
    void this.known.addPrivate([...this.#rooms.keys()]);
    this.#show("stale");
  }

  /** Saves no content: the device would not learn that it was redacted. */
  #save(): void {
    if (this.account.user !== undefined) this.vault.cache([[this.#key, [...this.#rooms.values()].map(({ last, ...room }) => room)]]);
  }

  get #key(): string {
    return `m/${this.account.keyOf("")}/rooms`;
  }

  #show(status: GrantedRoomsSnapshot["status"], error?: RoomkeeperError): void {
    this.#status = status;
    this.#error = error;
    this.#store.changed();
  }
}
