/** Merges chunks into the parts of a stream, within the limits of docs/reading.md. */
import type { Json, StreamWriter } from "@roomkeeper/client";
import type { UIMessageChunk } from "ai";
import { addChunk } from "./chunks.js";

const PARTS_MAX = 4_096;
const STREAM_BYTES_MAX = 1 << 20;
/** A message has 64 KiB, and the last part may gain an error. */
const PART_BYTES_MAX = 63 << 10;
/** The pause between the first parts. It grows with each eighth of `PARTS_MAX`, which then last 15 minutes. */
const PAUSE_MS = 50;

const encoder = new TextEncoder();

export class ChunkWriter {
  readonly #stream: StreamWriter;
  readonly #onError: (error: unknown) => void;
  #pending: UIMessageChunk[] = [];
  #pendingBytes = 0;
  #parts = 0;
  #bytes = 0;
  #timer: ReturnType<typeof setTimeout> | undefined;

  /** `onError`: a delayed part could not be sent, because the client is closed. */
  constructor(stream: StreamWriter, onError: (error: unknown) => void) {
    this.#stream = stream;
    this.#onError = onError;
  }

  /** Throws a `RangeError` if the room would refuse the chunk. */
  add(chunk: UIMessageChunk): void {
    const json = JSON.stringify(chunk);
    const bytes = encoder.encode(json).length + 1;
    if (bytes > PART_BYTES_MAX) throw new RangeError(`a ${chunk.type} chunk has ${bytes} bytes: at most ${PART_BYTES_MAX} are allowed`);
    if (this.#pendingBytes + bytes > PART_BYTES_MAX) this.#stream.append(this.#takePart());
    if (this.#parts >= PARTS_MAX || this.#bytes + (64 << 10) > STREAM_BYTES_MAX) {
      throw new RangeError(`the answer is too long: a stream has at most ${PARTS_MAX} parts and ${STREAM_BYTES_MAX} bytes`);
    }
    // A tool's output arrives as it would over HTTP, whatever classes it has.
    addChunk(this.#pending, JSON.parse(json));
    this.#pendingBytes += bytes;
    this.#timer ??= setTimeout(() => this.#flush(), PAUSE_MS * (1 + Math.floor((8 * this.#parts) / PARTS_MAX)));
  }

  end(last?: UIMessageChunk): void {
    if (last) this.#pending.push(last);
    this.#stream.end(this.#takePart());
  }

  #flush(): void {
    try {
      this.#stream.append(this.#takePart());
    } catch (error) {
      this.#onError(error);
    }
  }

  /** By `index`, readers notice a part that the room has refused. */
  #takePart(): Json {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    const part = { type: "delta", index: this.#parts++, events: this.#pending as Json };
    this.#bytes += encoder.encode(JSON.stringify(part)).length;
    this.#pending = [];
    this.#pendingBytes = 0;
    return part;
  }
}
