/** A client that stays subscribed through one transport, and connects again when it is told to. */
import { type Text, textsIn } from "../text.js";
import type { Reader, Source } from "./reader.js";
import { openReader, type TransportName } from "./transports.js";

export class Follower {
  reader: Reader;
  /** What the model has allowed since it began. */
  readonly allowed = new Set<Text>();
  readonly #received = new Set<Text>();
  readonly #source: Source;

  constructor(
    readonly transport: TransportName,
    source: Source,
  ) {
    this.#source = source;
    this.reader = openReader(transport, source);
  }

  /** The texts of all its connections. */
  get received(): Set<Text> {
    for (const text of textsIn(this.reader.items.splice(0))) this.#received.add(text);
    return this.#received;
  }

  /** Server-sent events continue at their last id, unless that was trimmed. The other transports start over. */
  reconnect(url: string): void {
    const { items, end, lastEventId } = this.reader;
    this.reader.close();
    this.reader = openReader(this.transport, { ...this.#source, url, lastEventId: end === "trimmed" ? undefined : lastEventId });
    for (const text of textsIn(items)) this.#received.add(text);
  }
}
