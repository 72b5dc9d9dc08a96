import { toMessages } from "../outbox/drafts.js";
import { type Draft, errorOf, type Queue } from "../outbox/queue.js";
import { RoomkeeperError } from "../types/errors.js";
import type { StreamOptions } from "../types/messages.js";
import type { Json } from "../types/values.js";
import type { StreamWriter } from "../types/window.js";

/** The first item of a stream. */
export function toOpening(data: unknown, options: StreamOptions | undefined): Draft["messages"][number] {
  return { ...toMessages([data], options)[0]!, stream: "open" };
}

/** Returns the writer of the stream `id`, which queues its parts with `send`. */
export function streamWriter(
  id: string,
  options: StreamOptions | undefined,
  queue: Queue,
  send: (messages: Draft["messages"]) => readonly string[],
): StreamWriter {
  let { user } = queue;
  let unsent = [id];
  let parts = 0;
  let isEnded = false;
  const write = (data: Json, stream: "part" | "end") => {
    user ??= queue.user;
    if (isEnded) throw new RoomkeeperError("gone", "the stream has ended", false);
    if (user !== queue.user) throw new RoomkeeperError("forbidden", "another user has signed in since the stream was opened", false);
    // The server refuses a part if the stream has fewer before it, for example after a restore.
    unsent.push(...send([{ ...toMessages([data])[0]!, ref: id, stream, part_index: options?.allowGaps ? 0 : parts }]));
    parts++;
    isEnded = stream === "end";
  };
  return {
    id,
    append: (data) => {
      unsent = unsent.filter((item) => queue.get(item));
      // Further parts would follow a hole, or pile up in the outbox.
      const refusal = unsent.map((item) => queue.get(item)?.ended).find(Boolean);
      if (refusal) {
        queue.reported.ignore(unsent.map((item) => queue.get(item)!));
        throw errorOf(refusal);
      }
      if (queue.isWithdrawn(id)) throw new RoomkeeperError("gone", "the message was redacted", false);
      write(data, "part");
    },
    end: (data) => {
      if (!queue.isWithdrawn(id)) write(data, "end");
    },
  };
}
