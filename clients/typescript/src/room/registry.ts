/**
 * A client's rooms by name. It holds those that are in use or were used last. Any other room lives as long as the program has a part of it,
 * so a handle never stops working. After that, only the room's name, options and access are remembered, for a bounded number of rooms.
 */
import type { RoomCache } from "../device/cache.js";
import type { RoomOptions } from "../types/room.js";
import type { RoomState } from "./state.js";

const NAMES_MAX = 10_000;

type Room = RoomState<unknown>;

interface Entry {
  readonly cache: RoomCache;
  room?: { deref: () => Room | undefined };
}

export interface RegistryHost {
  createCache: (name: string) => RoomCache;
  createRoom: (name: string) => Room;
  /** Deletes the messages of a room that has left memory; with `isWhole`, also the knowledge that it has existed. */
  release: (name: string, cache: RoomCache, isWhole: boolean) => void;
}

export class Registry {
  readonly #entries = new Map<string, Entry>();
  /** The number of each room's holds. */
  readonly #held = new Map<Room, number>();
  /** Least recently used first, like `#names`. */
  readonly #recent = new Set<Room>();
  readonly #names = new Map<string, RoomOptions<unknown>>();
  /** Missing if the client keeps all rooms. */
  readonly #collector: FinalizationRegistry<string> | undefined;

  constructor(
    private readonly recentMax: number,
    private readonly host: RegistryHost,
  ) {
    if (!(recentMax >= 0)) throw new TypeError(`recentRooms: ${recentMax} is not a number of rooms`);
    if (Number.isFinite(recentMax) && globalThis.FinalizationRegistry)
      this.#collector = new FinalizationRegistry((name) => this.#release(name));
  }

  /** Returns a room if it is in memory. */
  get(name: string): Room | undefined {
    return this.#entries.get(name)?.room?.deref();
  }

  values(): Room[] {
    return [...this.#entries.keys()].flatMap((name) => this.get(name) ?? []);
  }

  /** Returns a room, with the options that no earlier call has set. */
  open(name: string, options: RoomOptions<unknown> = {}): Room {
    let room = this.get(name);
    if (!room) {
      const created = this.host.createRoom(name);
      room = created;
      this.#entry(name).room = this.#collector ? new WeakRef(room) : { deref: () => created };
      this.#collector?.register(room, name);
      room.configure(this.#names.get(name) ?? {});
    }
    room.configure(options);
    this.#touch(room);
    return room;
  }

  /** The client keeps something under this name, which `release` has to delete one day. */
  remember(name: string): void {
    this.#entry(name);
  }

  cache(name: string): RoomCache {
    return this.#entry(name).cache;
  }

  /** Counts the reasons to keep a room that the program may have dropped, such as a listener. */
  hold(name: string, isHeld: boolean): void {
    const room = this.get(name)!;
    const holds = (this.#held.get(room) ?? 0) + (isHeld ? 1 : -1);
    if (holds > 0) this.#held.set(room, holds);
    else this.#held.delete(room);
    this.#touch(room);
  }

  #entry(name: string): Entry {
    let entry = this.#entries.get(name);
    if (!entry) {
      entry = { cache: this.host.createCache(name) };
      this.#entries.set(name, entry);
      this.#promote(name, {});
    }
    return entry;
  }

  #touch(room: Room): void {
    this.#recent.delete(room);
    this.#recent.add(room);
    if (this.#recent.size > this.recentMax) this.#recent.delete(this.#recent.keys().next().value!);
    this.#promote(room.name, room.options);
  }

  #promote(name: string, options: RoomOptions<unknown>): void {
    this.#names.delete(name);
    this.#names.set(name, options);
    if (!this.#collector || this.#names.size <= NAMES_MAX) return;
    const oldest = this.#names.keys().next().value!;
    this.#names.delete(oldest);
    this.#release(oldest);
  }

  #release(name: string): void {
    const entry = this.#entries.get(name);
    // The room may have been opened again since it was collected.
    if (!entry || this.get(name)) return;
    const isWhole = !this.#names.has(name);
    if (isWhole) this.#entries.delete(name);
    this.host.release(name, entry.cache, isWhole);
  }
}
