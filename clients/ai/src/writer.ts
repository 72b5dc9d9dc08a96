/** Merges chunks into the parts of a stream, within the limits of docs/reading.md. */
import type { Json, StreamWriter } from "@roomkeeper/client";
import type { UIMessageChunk } from "ai";
import { addChunk } from "./chunks.js";
import { isStorable } from "./json.js";

const PARTS_MAX = 4_096;
const STREAM_BYTES_MAX = 1 << 20;
/** A message has 64 KiB. */
const PART_BYTES_MAX = 63 << 10;
/** What a stream counts for each part beyond its data, at most. */
const PART_OVERHEAD_BYTES = 32;
/** A piece of a long text. It fits a part even if each character needs an escape. */
const PIECE = /.{1,8192}/gsu;
/** The pause between the first parts. It grows with each eighth of `PARTS_MAX`, which then last 15 minutes. */
const PAUSE_MS = 50;

const encoder = new TextEncoder();

export class ChunkWriter {
  readonly #stream: StreamWriter;
  readonly #onError: (error: unknown) => void;
  #pending: (UIMessageChunk | string)[] = [];
  #pendingBytes = 0;
  #parts = 0;
  #bytes = 0;
  #timer: ReturnType<typeof setTimeout> | undefined;

  /** `onError`: a delayed part could not be sent, because the client is closed or the room has refused an earlier one. */
  constructor(stream: StreamWriter, onError: (error: unknown) => void) {
    this.#stream = stream;
    this.#onError = onError;
  }

  /** Throws a `RangeError` if the room would refuse the chunk. */
  add(chunk: UIMessageChunk): void {
    for (const piece of piecesOf(chunk)) this.#add(piece);
  }

  /** Ends the stream with a small part, which the room accepts even if it has refused others. Then throws any such refusal. */
  end(last?: UIMessageChunk): void {
    try {
      if (this.#pending.length > 0) this.#stream.append(this.#takePart());
    } finally {
      this.#pending = last ? [last] : [];
      this.#stream.end(this.#takePart());
    }
  }

  /** Sends nothing more. */
  cancel(): void {
    clearTimeout(this.#timer);
  }

  #add(chunk: UIMessageChunk): void {
    const json = JSON.stringify(chunk);
    // A tool's output arrives as it would over HTTP, whatever classes it has.
    const plain: UIMessageChunk = JSON.parse(json);
    const isText = !isStorable(plain);
    const bytes = encoder.encode(isText ? JSON.stringify(json) : json).length + 1;
    if (bytes > PART_BYTES_MAX) throw new RangeError(`a ${chunk.type} chunk has ${bytes} bytes: at most ${PART_BYTES_MAX} are allowed`);
    if (this.#pendingBytes + bytes > PART_BYTES_MAX) this.#stream.append(this.#takePart());
    if (this.#parts >= PARTS_MAX || this.#bytes + (64 << 10) > STREAM_BYTES_MAX) {
      throw new RangeError(`the answer is too long: a stream has at most ${PARTS_MAX} parts and ${STREAM_BYTES_MAX} bytes`);
    }
    if (isText) this.#pending.push(json);
    else addChunk(this.#pending, plain);
    this.#pendingBytes += bytes;
    this.#timer ??= setTimeout(() => this.#flush(), PAUSE_MS * (1 + Math.floor((8 * this.#parts) / PARTS_MAX)));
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
    this.#bytes += encoder.encode(JSON.stringify(part)).length + PART_OVERHEAD_BYTES;
    this.#pending = [];
    this.#pendingBytes = 0;
    return part;
  }
}

function piecesOf(chunk: UIMessageChunk): UIMessageChunk[] {
  const split = (text: string) => text.match(PIECE) ?? [text];
  if (chunk.type === "text-delta" || chunk.type === "reasoning-delta") return split(chunk.delta).map((delta) => ({ ...chunk, delta }));
  if (chunk.type === "tool-input-delta") return split(chunk.inputTextDelta).map((inputTextDelta) => ({ ...chunk, inputTextDelta }));
  return [chunk];
}
