/** Loads a room's older messages: from the device if it has them, else from the server. */
import { RoomkeeperError } from "../errors.js";
import { currentOf } from "../lineage.js";
import { type From, isNoGrant, ServerError } from "../wire.js";
import type { RoomCopy } from "./copy.js";
import type { RoomHost } from "./host.js";

export class OlderPages<T> {
  /** Offline, and the device has no older messages. */
  isExhausted = false;
  #loading: Promise<void> | undefined;

  constructor(
    private readonly room: string,
    private readonly copy: RoomCopy<T>,
    private readonly host: RoomHost,
    private readonly changed: () => void,
  ) {}

  get isLoading(): boolean {
    return this.#loading !== undefined;
  }

  /** Loads the newest page that is missing. Concurrent calls share one page. */
  load(): Promise<void> {
    this.#loading ??= this.#load().finally(() => {
      this.#loading = undefined;
      this.changed();
    });
    this.changed();
    return this.#loading;
  }

  async #load(): Promise<void> {
    const { copy, room } = this;
    const { cache, connection } = this.host;
    await copy.loaded();
    const { resets, page, meta } = copy;
    const missing = copy.log.missing();
    if (!missing) return;
    const [first, last] = missing;
    const cached = await cache.page(first, last, page, meta);
    if (resets !== copy.resets) return;
    if (cached.at(-1)?.offset === last || !connection.isOnline) {
      this.isExhausted = cached.length === 0;
      copy.add(cached);
      return;
    }
    const from: From = { range: [Math.max(first, last - page + 1), last] };
    const retry = connection.retrying({ kind: "read", room });
    while (connection.isOnline && resets === copy.resets) {
      try {
        const { items } = await retry.track(connection.request("history", { room, from, limit: page, life: meta.life }));
        if (resets === copy.resets) copy.cache(copy.add(items));
        return;
      } catch (error) {
        // The subscription follows the restored room.
        if (currentOf(error)?.lineage) return;
        if (isNoGrant(error)) this.host.verify();
        if (error instanceof ServerError && error.first !== undefined) {
          copy.log.first = error.first;
          return;
        }
        if (!(error instanceof RoomkeeperError) || !error.retry) throw error;
        await retry.wait(error);
      }
    }
  }
}
