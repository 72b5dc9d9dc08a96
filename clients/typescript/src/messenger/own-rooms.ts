/** The two rooms in which the messenger keeps a user's state. They need no scope in the token. */
import type { Client } from "../api/client.js";
import type { Room } from "../api/room.js";
import type { Unsubscribe } from "../types/values.js";
import { ownRoomOf } from "../wire/protocol.js";
import { RETAINED, Settings } from "./settings.js";

const NAME_BYTES_MAX = 128;

export class OwnRooms {
  readonly settings: Settings;
  readonly #blocks: Room;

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

  subscribe(listener: () => void): Unsubscribe {
    const stops = [this.settings.room.subscribe(listener), this.#keepOpen(this.settings.room), this.#keepOpen(this.#blocks)];
    return () => {
      for (const stop of stops) stop();
    };
  }

  /** Creates a room that was deleted, or that a join does not create because `gateway.auto_create` is off. */
  #keepOpen(room: Room): Unsubscribe {
    let hasTried = false;
    return room.subscribe(() => {
      const { status, error } = room.getSnapshot();
      if (status === "live") hasTried = false;
      if (hasTried || (status !== "deleted" && error?.code !== "not_found")) return;
      hasTried = true;
      this.client.createRoom(room.name, { ifMissing: true }).then(room.rejoin, console.error);
    });
  }
}
