/** The rooms that have existed, as far as this device knows. If one of them is missing, the client does not create it. */
import type { Account } from "./account.js";
import { METAS, type Meta } from "./cache.js";
import type { Connection } from "./connection.js";
import { RoomkeeperError } from "./errors.js";
import { currentOf } from "./lineage.js";
import type { Entry } from "./types.js";
import type { Vault } from "./vault.js";
import type { Life } from "./wire.js";

/** No room has this life. */
const NO_LIFE = "0-0-0";

export class KnownRooms {
  /** Whether each room was open, by the key of its {@link Meta}. */
  readonly #rooms = new Map<string, boolean>();
  /** The newest life that the server has named, by room. */
  readonly #lives = new Map<string, Life>();
  #loading: Promise<void> | undefined;

  constructor(
    private readonly account: Account,
    private readonly vault: Vault,
  ) {}

  /** Reads the device's rooms, unless that was done. */
  loaded(): Promise<void> {
    this.#loading ??= this.#load();
    return this.#loading;
  }

  has(name: string): boolean {
    return this.#rooms.has(this.#keyOf(name));
  }

  /** Whether the room had grants, or may have had them. Not even a new message creates such a room. */
  mayBePrivate(name: string): boolean {
    return this.#rooms.get(this.#keyOf(name)) === false;
  }

  /** Records a room whose meta is on disk. */
  set(name: string, { isOpen = false, current }: Meta): void {
    if (current) this.#lives.set(name, current);
    this.#rooms.set(this.#keyOf(name), isOpen);
  }

  /** Records rooms with grants, which the client may never have joined. */
  async addPrivate(names: readonly string[]): Promise<void> {
    const { user } = this.account;
    const keys = names.filter((name) => !this.mayBePrivate(name)).map((name) => this.#keyOf(name));
    if (user === undefined || keys.length === 0) return;
    for (const key of keys) this.#rooms.set(key, false);
    const entries = await this.vault.list(METAS);
    if (!entries || user !== this.account.user) return;
    const metas = new Map(entries);
    await this.vault.write(keys.map((key): Entry => [key, { user, read: 0, ...(metas.get(key) as Partial<Meta>), isOpen: false }]));
  }

  /** Sends a command to the room that has this name now. It names a life, so a missing room is `not_found` instead of being created. */
  async ifExists<T>(connection: Connection, room: string, request: (life: string) => Promise<T>): Promise<T> {
    const guess = this.#lives.get(room)?.life ?? NO_LIFE;
    try {
      return await request(guess);
    } catch (error) {
      if (!(error instanceof RoomkeeperError) || error.code !== "recreated") throw error;
      const current = currentOf(error) ?? (await lookUp(connection, room));
      if (!current) throw error;
      this.#lives.set(room, current);
      return request(current.life);
    }
  }

  async #load(): Promise<void> {
    const entries = await this.vault.list(METAS);
    // The next attempt may succeed.
    if (!entries) this.#loading = undefined;
    for (const [key, meta] of entries ?? []) if (!this.#rooms.has(key)) this.#rooms.set(key, (meta as Meta | null)?.isOpen === true);
  }

  #keyOf(name: string): string {
    return METAS + this.account.keyOf(name);
  }
}

/** For servers without the command `life`. */
async function lookUp(connection: Connection, room: string): Promise<Life | undefined> {
  const [entry] = (await connection.request("rooms", { prefix: room, limit: 1 })).rooms;
  return entry?.room === room ? { life: entry.life } : undefined;
}
