/** A backend that reads the room through a consumer, and commits after each text, and now and then between texts. */
import type { Client } from "@roomkeeper/client";
import { type Text, textsIn } from "../text.js";
import { filteredSocket, sdk } from "./sdk.js";

const COMMIT_EVERY = 50;

export class Worker {
  readonly processed = new Set<Text>();
  /** Why the loop has ended, if it has. */
  error: unknown;
  hasJoined = false;
  readonly client: Client;

  constructor(url: string[], room: string, token: () => string) {
    const WebSocket = filteredSocket((frame) => {
      this.hasJoined ||= JSON.parse(frame).ok?.room === room;
      return true;
    });
    this.client = sdk.createClient({ url, token, WebSocket });
    this.#consume(room).catch((error: unknown) => {
      this.error = error;
    });
  }

  async #consume(room: string): Promise<void> {
    // A new name starts at the beginning, also in a restored room.
    const consumer = this.client.room(room).consume(crypto.randomUUID());
    for await (const item of consumer) {
      const texts = textsIn(item);
      for (const text of texts) this.processed.add(text);
      if (texts.length > 0 || item.kind !== "message" || item.offset % COMMIT_EVERY === 0) await consumer.commit();
    }
  }
}
