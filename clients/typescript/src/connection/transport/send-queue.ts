import { byteLength } from "../../base/json.js";
import { RoomkeeperError } from "../../types/errors.js";

/** As much as a node accepts in flight. */
const QUEUE_BYTES_MAX = 4 * 1024 * 1024;
/** Frames up to this size may fill the queue twice over, so that publishes do not displace heartbeats and credit. */
const SMALL_BYTES = 1024;
/** Proxies limit bodies, and only a finished request shows that a slow link makes progress. */
const BATCH_BYTES_MAX = 128 * 1024;

/** The frames that wait for the next `send` request. */
export class SendQueue {
  bytes = 0;
  readonly #frames: { readonly text: string; readonly bytes: number }[] = [];

  /** Throws a retryable error if the queue is full. Reconnecting instead would repeat the same burst. */
  push(text: string): void {
    const bytes = byteLength(text) + "\n".length;
    if (this.bytes >= QUEUE_BYTES_MAX * (bytes <= SMALL_BYTES ? 2 : 1)) {
      throw new RoomkeeperError("rate_limited", `${this.bytes} bytes are waiting to be sent: try again later`, true, { retryAfterMs: 250 });
    }
    this.#frames.push({ text, bytes });
    this.bytes += bytes;
  }

  /** Removes the oldest frames that fit into one body, and at least one. */
  take(maxFrame: number): string {
    let count = 0;
    let bytes = 0;
    for (const frame of this.#frames) {
      if (count > 0 && bytes + frame.bytes > Math.min(maxFrame, BATCH_BYTES_MAX)) break;
      count++;
      bytes += frame.bytes;
    }
    this.bytes -= bytes;
    const batch = this.#frames.splice(0, count);
    return batch.map(({ text }) => text).join("\n");
  }
}
