/** Reads and writes the fields of binary formats. A number beyond the end of the bytes is a `RangeError`. */

export type Bytes = Uint8Array<ArrayBuffer>;

export function viewOf(bytes: Bytes): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** One character for each byte. */
export function textAt(bytes: Bytes, at: number, length = 4): string {
  return String.fromCharCode(...bytes.subarray(at, at + length));
}

export function ascii(text: string): Bytes {
  return new TextEncoder().encode(text);
}

/** A copy that is at most as long as its original. */
export class Output {
  readonly #buffer: Bytes;
  #length = 0;

  constructor(original: Bytes) {
    this.#buffer = new Uint8Array(original.length);
  }

  /** Returns the appended bytes, which the caller may still change. */
  append(...parts: ArrayLike<number>[]): Bytes {
    const start = this.#length;
    for (const part of parts) {
      this.#buffer.set(part, this.#length);
      this.#length += part.length;
    }
    return this.#buffer.subarray(start, this.#length);
  }

  get bytes(): Bytes {
    return this.#buffer.subarray(0, this.#length);
  }
}
