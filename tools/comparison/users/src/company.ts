/**
 * The users and their rooms. Everybody is in #general. Each team has some large rooms, and is split into rooms of ten in several ways.
 * Of ten users, two have the first large room on the screen, three a busy small room, and five another small room.
 */
import type { Backend } from "./backend.js";
import { type Cluster, MEMBER } from "./cluster.js";
import { type Options, SMALL_ROOM } from "./options.js";
import { countLargeRooms, READERS } from "./rates.js";
import { note } from "./report.js";
import { type Account, GENERAL, type Sdk, User } from "./user.js";
import { chunks, inParallel, Random, range, waitFor } from "./util.js";

/** The messages of a room that somebody opens. The others have one, for the inbox. */
const HISTORY = 100;
const REQUESTS_AT_ONCE = 32;
const OPENINGS_AT_ONCE = 25;
/** Longer than the SDK's shortest pause between read marks. */
const QUIET_MS = 2_500;
const NOTE_EVERY_MS = 15_000;

export interface ChatRoom {
  readonly name: string;
  /** Nobody opens the app in a `listed` or `listed-large` room. */
  readonly kind: "large" | "listed-large" | "busy" | "open" | "listed";
  /** The numbers of its users. */
  readonly members: readonly number[];
}

export class Company {
  readonly options: Options;
  readonly cluster: Cluster;
  readonly backend: Backend;
  /** Those who have the app open, by number. */
  readonly users: User[] = [];
  readonly #sdk: Sdk;
  readonly #accounts: Account[] = [];
  /** Without #general. */
  readonly #rooms: ChatRoom[] = [];
  readonly #random = new Random();

  constructor(options: Options, cluster: Cluster, backend: Backend, sdk: Sdk) {
    this.options = options;
    this.cluster = cluster;
    this.backend = backend;
    this.#sdk = sdk;
  }

  /** The rooms whose members have the app open, without #general. */
  get rooms(): ChatRoom[] {
    return this.#rooms.filter((room) => room.members[0]! < this.users.length);
  }

  membersOf(room: ChatRoom): User[] {
    return room.members.map((number) => this.users[number]!);
  }

  /** The members who have the room on the screen. */
  readersOf(room: ChatRoom): User[] {
    return this.membersOf(room).filter((user) => user.screens.has(room.name));
  }

  /** Adds teams until there are rooms for this many users. */
  async createRooms(userCount: number): Promise<void> {
    const { backend } = this;
    if (this.#accounts.length === 0) {
      await backend.create(GENERAL);
      await backend.post(GENERAL, HISTORY);
    }
    while (this.#accounts.length < userCount) {
      const team = range(this.options.team).map((index) => this.#accounts.length + index);
      const rooms = this.#planRooms(team);
      const grants = [{ name: GENERAL, members: team }, ...rooms].flatMap(({ name, members }) => members.map((user) => ({ name, user })));
      await inParallel(REQUESTS_AT_ONCE, rooms, ({ name }) => backend.create(name));
      await inParallel(REQUESTS_AT_ONCE, grants, ({ name, user }) => backend.grant(name, nameOf(user)));
      await inParallel(REQUESTS_AT_ONCE, rooms, ({ name, kind }) => backend.post(name, kind.startsWith("listed") ? 1 : HISTORY));
      this.#rooms.push(...rooms);
      this.#accounts.push(...team.map((number) => this.#planAccount(number, rooms)));
    }
    note(`${this.#accounts.length} users have ${this.#rooms.length + 1} rooms`);
  }

  /** Opens or closes the app for the last users, until this many have it open. A device keeps its storage. */
  async resize(userCount: number): Promise<void> {
    await Promise.all(this.users.splice(userCount).map((user) => user.close()));
    await inParallel(OPENINGS_AT_ONCE, range(userCount - this.users.length), () => {
      return this.#waitForUsers("the app to open", [this.addUser()], (user) => user.isLive);
    });
    await this.rest();
  }

  /** The next user opens the app. */
  addUser(): User {
    const user = new User(this.#sdk, this.#accounts[this.users.length]!);
    this.users.push(user);
    return user;
  }

  /** Waits until every user is live, and exchanges only heartbeats. */
  rest(): Promise<void> {
    return this.#waitForUsers("the users to come to rest", this.users, (user) => {
      return performance.now() - user.wire.activeAt > QUIET_MS && user.isLive;
    });
  }

  #waitForUsers(what: string, users: readonly User[], condition: (user: User) => boolean): Promise<void> {
    let noteAt = performance.now() + NOTE_EVERY_MS;
    return waitFor(what, () => {
      this.cluster.checkRunning();
      const late = users.find((user) => !condition(user));
      if (late && performance.now() > noteAt) {
        noteAt += NOTE_EVERY_MS;
        note(`still waiting for ${what}: ${late.describe()}`);
      }
      return late === undefined;
    });
  }

  #planRooms(team: readonly number[]): ChatRoom[] {
    const room = (kind: ChatRoom["kind"], split: number, members: readonly number[]): ChatRoom => {
      const id = range(16).map(() => this.#random.below(16).toString(16));
      return { name: `team:private.${kind}-${split}-${members[0]}.${id.join("")}`, kind, members };
    };
    const large = range(countLargeRooms(this.options)).map((index) => room(index === 0 ? "large" : "listed-large", index, team));
    const small = range(this.options.rooms - 1 - large.length).flatMap((split) => {
      const kind = (["busy", "open"] as const)[split] ?? "listed";
      const order = kind === "busy" ? team : this.#random.shuffled(team);
      return chunks(order, SMALL_ROOM).map((members) => room(kind, split, members));
    });
    return [...large, ...small];
  }

  #planAccount(number: number, rooms: readonly ChatRoom[]): Account {
    const place = number % SMALL_ROOM;
    const kind = place < READERS ? "busy" : place < 5 ? "large" : "open";
    const urls = this.cluster.nodes.map((node) => node.url);
    // Each group of ten starts one node further, so that a node's users do not all have the same kind of room open.
    const first = (place + Math.floor(number / SMALL_ROOM)) % urls.length;
    return {
      name: nameOf(number),
      token: this.cluster.token(nameOf(number), MEMBER),
      urls: [...urls.slice(first), ...urls.slice(0, first)],
      storage: this.#sdk.memoryStorage(),
      roomCount: this.options.rooms,
      open: rooms.find((room) => room.kind === kind && room.members.includes(number))!.name,
    };
  }
}

function nameOf(user: number): string {
  return `user${user}`;
}
