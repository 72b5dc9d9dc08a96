/** What expo-crypto does outside JavaScript, and the codecs that Hermes has gained since the version on npm. */
import { createHash, randomBytes } from "node:crypto";

export class Engine {
  readonly #decoders = new Map<number, TextDecoder>();

  random(length: number): Uint8Array {
    return randomBytes(length);
  }

  digest(algorithm: string, text: string): string {
    return createHash(algorithm).update(text).digest("hex");
  }

  encode(text: string): Uint8Array {
    return new TextEncoder().encode(text);
  }

  /** Returns how many code units of the text fit into `length` bytes. */
  fit(text: string, length: number): number {
    return new TextEncoder().encodeInto(text, new Uint8Array(length)).read;
  }

  decode(id: number, bytes: Uint8Array, stream: boolean): string {
    const decoder = this.#decoders.get(id) ?? new TextDecoder();
    if (stream) this.#decoders.set(id, decoder);
    else this.#decoders.delete(id);
    return decoder.decode(bytes, { stream });
  }

  atob(base64: string): string {
    return atob(base64);
  }

  btoa(text: string): string {
    return btoa(text);
  }
}
