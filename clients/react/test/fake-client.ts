import type {
  Client,
  ConnectionSnapshot,
  GrantedRoomsSnapshot,
  Json,
  Message,
  OutboxSnapshot,
  PresenceSnapshot,
  Readable,
  Room,
  RoomSnapshot,
  Seen,
  ViewSnapshot,
} from "@roomkeeper/client";

/** A value that tests set, which counts who subscribes. */
export class Cell<T> implements Readable<T> {
  readonly #listeners = new Set<() => void>();
  #value: T;
  constructor(value: T) {
    this.#value = value;
  }
  readonly getSnapshot = (): T => this.#value;
  readonly subscribe = (listener: () => void): (() => void) => {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  };
  set(value: Partial<T>): void {
    this.#value = { ...this.#value, ...value };
    for (const listener of this.#listeners) {
      listener();
    }
  }
  get subscribers(): number {
    return this.#listeners.size;
  }
}

const EMPTY: RoomSnapshot = { status: "idle", items: [], messages: [], hasOlder: false, loadingOlder: false, unread: 0 };

/** A room that is nowhere, as far as the tests use it. */
export class FakeRoom {
  readonly state = new Cell<RoomSnapshot>(EMPTY);
  readonly view = new Cell<ViewSnapshot>({ status: "live", value: 1 });
  readonly presence = new Cell<PresenceSnapshot>({ members: [], count: 0, settled: true });
  readonly seen = new Cell<Seen>({});
  /** How often its user is in it. */
  entered = 0;
  /** The users with a grant, sorted. */
  users = ["ann"];
  restriction = {};
  readonly room: Room;

  constructor(name: string) {
    const { subscribe, getSnapshot } = this.state;
    this.room = {
      name,
      subscribe,
      getSnapshot,
      presence: this.presence,
      seen: this.seen,
      watch: () => this.view,
      send: (data: Json) => this.add(data),
      grants: async ({ after = "", limit = 100 } = {}) => {
        const rest = this.users.filter((user) => user > after);
        const grants = rest.slice(0, limit).map((user) => ({ user, actions: [], since: 1, ...this.restriction }));
        return { grants, ...(rest.length > limit && { next: grants.at(-1)!.user }) };
      },
      enter: () => {
        this.entered++;
        return () => this.entered--;
      },
      onSignal: () => () => {},
    } as Partial<Room> as Room;
  }

  add(data: Json): string {
    const { messages } = this.state.getSnapshot();
    const id = String(messages.length + 1);
    const message: Message = { kind: "message", id, state: "stored", data, from: "ann", own: true, time: 0, offset: Number(id) };
    this.state.set({ status: "live", items: [...messages, message], messages: [...messages, message] });
    return id;
  }
}

/** A client without a server. */
export class FakeClient {
  readonly connection = new Cell<ConnectionSnapshot>({ status: "online", user: "ann" });
  readonly outbox = new Cell<OutboxSnapshot>({ messages: [], durable: true });
  readonly grantedRooms = new Cell<GrantedRoomsSnapshot>({ status: "live", rooms: [] });
  readonly #rooms = new Map<string, FakeRoom>();

  room(name: string): FakeRoom {
    const room = this.#rooms.get(name) ?? new FakeRoom(name);
    this.#rooms.set(name, room);
    return room;
  }

  /** What the hooks use of a client. */
  readonly client = {
    connection: this.connection,
    outbox: this.outbox,
    grantedRooms: this.grantedRooms,
    room: (name: string) => this.room(name).room,
  } as unknown as Client;
}
