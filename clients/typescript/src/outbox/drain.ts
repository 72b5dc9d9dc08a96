/** Waits until the outbox is delivered, and tells the application of each message that was not. */
import { within } from "../base/time.js";
import { type Connection, closed } from "../connection/connection.js";
import { RoomkeeperError } from "../types/errors.js";
import type { Group } from "./group.js";
import { errorOf, type Queue } from "./queue.js";

/** How long `close` goes on sending. A failover takes a few seconds. */
const CLOSE_MS = 10_000;

export class Drain {
  constructor(
    private readonly queue: Queue,
    private readonly connection: Connection,
  ) {}

  /** Implements `Outbox.drained`. */
  async drained(): Promise<void> {
    const { queue, connection } = this;
    const isNew = queue.reported.watch();
    await queue.loaded;
    let obstacle: RoomkeeperError | undefined;
    await this.#until(() => {
      if (queue.isDrained) return true;
      if (connection.isClosed) obstacle = closed();
      else if (queue.isLoaded) obstacle = connection.failure;
      return obstacle !== undefined;
    });
    const failed = queue.view.all().filter((group) => group.ended && isNew(group));
    queue.reported.add(failed);
    if (failed[0]) throw errorOf(failed[0].ended!);
    if (obstacle) throw obstacle;
  }

  /** Sends what the storage cannot keep, then calls `end`, and rejects if messages are lost. If none wait, it calls `end` at once. */
  async close(end: () => Promise<void>, mayDiscard: boolean | undefined): Promise<void> {
    const { queue, connection } = this;
    const isNew = queue.reported.watch();
    const maySend = () => ["connecting", "online", "waiting"].includes(connection.state.getSnapshot().status);
    if (!mayDiscard && maySend() && !queue.isEmpty) {
      // Only the write tells what the storage keeps.
      await queue.disk.commit();
      const isSafe = (group: Group) => group.ended || queue.disk.keeps(group);
      const sent = this.#until(() => !maySend() || queue.view.all().every(isSafe));
      await within(sent, CLOSE_MS);
    }
    const cause = connection.state.getSnapshot().error;
    await end();
    // This includes the groups of a user who has signed out.
    const lost = queue.view.table.all().filter((group) => isNew(group) && !queue.disk.keeps(group));
    queue.reported.add(lost);
    if (lost.length > 0 && !mayDiscard) throw lossOf(lost, cause);
  }

  #until(isOver: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      const look = () => {
        if (!isOver()) return;
        stop();
        resolve();
      };
      const stop = this.queue.store.subscribe(look);
      look();
    });
  }
}

function lossOf(lost: readonly Group[], cause: RoomkeeperError | undefined): RoomkeeperError {
  if (lost.every((group) => group.ended)) return errorOf(lost[0]!.ended!);
  const count = lost.flatMap((group) => group.messages).length;
  const message = `the client was closed with unsent messages (${count}) that this device cannot keep: await outbox.drained() first`;
  return new RoomkeeperError("client_closed", message, false, { cause });
}
