/** The two rooms in which the messenger keeps a user's state. They need no scope in the token. */
import type { Client } from "../api/client.js";
import type { Room } from "../api/room.js";
import type { Unsubscribe } from "../types/values.js";
import { ownRoomOf } from "../wire/protocol.js";
import { NOBODY } from "./hidden.js";
import { internalsOf } from "./internals.js";
import { RETAINED, Settings } from "./settings.js";

const NAME_BYTES_MAX = 128;

export class OwnRooms {
  readonly settings: Settings;
  readonly #blocks: Room;
  #blocked: { id: string | undefined; users: ReadonlySet<string> } = { id: undefined, users: NOBODY };
  /** The offset at which to set the retention. After a failure, the next message is the next attempt. */
  #limitAt = RETAINED;

  /** A very long id leaves no room for the names. */
  static of(client: Client, user: string): OwnRooms | undefined {
    const bytes = new TextEncoder().encode(ownRoomOf(user, "blocks")).length;
    return bytes <= NAME_BYTES_MAX ? new OwnRooms(client, user) : undefined;
  }

  private constructor(
    private readonly client: Client,
    user: string,
  ) {
    this.settings = new Settings(client, client.room(ownRoomOf(user, "inbox"), { page: RETAINED }));
    this.#blocks = client.room(ownRoomOf(user, "blocks"), { page: 1 });
  }

  /** The backend writes the whole list as one message. The set remains the same object until then. */
  get blocked(): ReadonlySet<string> {
    const { id, data } = this.#blocks.getSnapshot().messages.at(-1) ?? {};
    const { users } = Object(data);
    if (id !== this.#blocked.id) this.#blocked = { id, users: Array.isArray(users) ? new Set(users) : NOBODY };
    return this.#blocked.users;
  }

  get hasBlocks(): boolean {
    return this.#blocks.getSnapshot().status !== "loading";
  }

  subscribe(listener: () => void): Unsubscribe {
    const stops = [this.settings.room, this.#blocks].flatMap((room) => [room.subscribe(listener), this.#keepOpen(room)]);
    return () => {
      for (const stop of stops) stop();
    };
  }

  /** Sets the retention when the room first needs it. Only HTTP can change the options of a room that a join has created. */
  async limit(): Promise<void> {
    const { connection } = internalsOf(this.client);
    if (this.settings.lastOffset < this.#limitAt || !connection?.credentials) return;
    this.#limitAt = this.settings.lastOffset + 1;
    const { url, token, user } = connection.credentials;
    const query = user === undefined ? "?route=proxy" : `?route=proxy&user=${encodeURIComponent(user)}`;
    const response = await connection.platform.fetch(`${url}/v1/rooms/${encodeURIComponent(this.settings.room.name)}${query}`, {
      method: "PATCH",
      headers: token === undefined ? {} : { Authorization: `Bearer ${token}` },
      body: JSON.stringify({ options: { retain_messages: RETAINED } }),
      redirect: "error",
      timeoutMs: 30_000,
    });
    if (!response.ok) throw new Error(`the retention of ${this.settings.room.name} was not set: status ${response.status}`);
    this.#limitAt = Number.POSITIVE_INFINITY;
  }

  /** Creates a room that was deleted, or that a join does not create because `gateway.auto_create` is off. */
  #keepOpen(room: Room): Unsubscribe {
    let hasTried = false;
    return room.subscribe(() => {
      const { status, error } = room.getSnapshot();
      if (status === "live") hasTried = false;
      if (hasTried || (status !== "deleted" && error?.code !== "not_found")) return;
      hasTried = true;
      this.#limitAt = RETAINED;
      this.client.createRoom(room.name, { ifMissing: true }).then(room.rejoin, console.error);
    });
  }
}
