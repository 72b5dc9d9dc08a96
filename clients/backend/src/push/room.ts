/** The private rooms that hold the devices and the queue. */
import { v7 as uuid } from "uuid";

import { isRefusal, RefusedError } from "../errors.js";
import { type Nodes, ownRoom, pathOfRoom } from "../nodes.js";
import type { Created, Item, Meta, Method } from "../types.js";

/** Each conflict means that another writer has succeeded. */
const CONFLICTS_MAX = 30;
const LIMITS = ["retain_ms", "retain_messages", "retain_bytes", "max_members"] as const;

/** A limit that is left out does not apply, whatever the cluster's defaults are. */
type Limits = Partial<Record<(typeof LIMITS)[number], number>>;

interface Description {
  options?: Limits;
  meta?: Meta;
}

export interface Page<Data> {
  items: Item<Data>[];
  life: string;
  head: number;
}

export const isRoomGone = (error: unknown): boolean => isRefusal(error, "not_found") || isRefusal(error, "recreated");

/** Only `open` and `append` create the room, so that no cleanup brings back the room of an erased user. */
export class PrivateRoom<Data> {
  readonly #nodes: Nodes;
  readonly #user: string;
  readonly #name: string;
  readonly #description: Description;
  #life: string | undefined;

  constructor(nodes: Nodes, user: string, suffix: string, description: Description) {
    this.#nodes = nodes;
    this.#user = user;
    this.#name = ownRoom(user, suffix);
    this.#description = description;
  }

  get hasValidName(): boolean {
    return Buffer.byteLength(this.#name) <= 128;
  }

  /** The request must be idempotent. `path` follows the room's own. */
  request<Reply>(method: Method, path: string, body?: object): Promise<Reply> {
    const as = { user: this.#user, scopes: {} };
    return this.#nodes.call({ method, path: pathOfRoom(this.#name) + path, body, isIdempotent: true, as });
  }

  /** Creates the room if it is missing, sets all its limits, and returns its life. */
  async open(): Promise<string> {
    const { life } = await this.request<Created>("PUT", "", { ...this.#description, if_missing: true });
    await this.#replaceInheritedLimits();
    this.#life = life;
    return life;
  }

  /** Creating a room can add a limit, but not leave out one of the cluster's defaults. */
  async #replaceInheritedLimits(): Promise<void> {
    const wanted = this.#description.options ?? {};
    const { options } = await this.request<{ options: Limits }>("GET", "");
    if (LIMITS.every((name) => options[name] === wanted[name])) return;
    await this.request("PATCH", "", { options: Object.fromEntries(LIMITS.map((name) => [name, wanted[name] ?? null])) });
  }

  /** Resolves when the messages are durable. */
  async append(contents: readonly { data: Data; ref?: string }[]): Promise<void> {
    const messages = contents.map((content) => ({ id: uuid(), ...content }));
    // Without the life, a publish would create a missing room without its retention.
    const publish = (life: string): Promise<unknown> => this.request("POST", `/messages?life=${life}`, { messages });
    try {
      await publish(this.#life ?? (await this.open()));
    } catch (error) {
      if (!isRoomGone(error)) throw error;
      await publish(await this.open());
    }
  }

  /** Reads the newest message of the room, or of the thread `ref`. A missing room has no page. */
  async readLast(ref?: string): Promise<Page<Data> | undefined> {
    try {
      return await this.request("GET", `/messages?current=true&last=1${ref ? `&ref=${ref}` : ""}`);
    } catch (error) {
      if (isRoomGone(error)) return undefined;
      throw error;
    }
  }

  /** Appends a message unless the room has changed since `page`. Returns whether it did. */
  async appendAfter(page: Page<Data>, data: Data): Promise<boolean> {
    try {
      await this.request("POST", `/messages?life=${page.life}`, { messages: [{ id: uuid(), data, unread: false }], expect: page.head });
      return true;
    } catch (error) {
      if (isRefusal(error, "conflict") || isRoomGone(error)) return false;
      throw error;
    }
  }

  /** Atomically replaces the newest message's data. Does nothing if the room is missing, or `change` returns `undefined`. */
  async update(change: (data: Data | undefined) => Data | undefined): Promise<void> {
    for (let conflicts = 0; conflicts < CONFLICTS_MAX; conflicts++) {
      const page = await this.readLast();
      const data = page && change(page.items[0]?.data);
      if (!page || data === undefined || (await this.appendAfter(page, data))) return;
    }
    throw new RefusedError(409, { code: "conflict", message: `other writers keep changing the room ${this.#name}` });
  }
}
