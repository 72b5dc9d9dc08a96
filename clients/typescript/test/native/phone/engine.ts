/** What React Native's own Hermes has, and the one on npm, 0.12, lacks. */
import { blocking, newId } from "./bridge.js";

class TextEncoder {
  encode(text = ""): Uint8Array {
    return blocking.engine.encode(text);
  }

  encodeInto(text: string, target: Uint8Array): TextEncoderEncodeIntoResult {
    const read = blocking.engine.fit(text, target.length);
    const bytes = this.encode(text.slice(0, read));
    target.set(bytes);
    return { read, written: bytes.length };
  }
}

class TextDecoder {
  readonly #id = newId();

  decode(bytes: ArrayBuffer | Uint8Array = new Uint8Array(), { stream = false } = {}): string {
    return blocking.engine.decode(this.#id, new Uint8Array(bytes), stream);
  }
}

function at(this: unknown[], index: number): unknown {
  return this[index < 0 ? this.length + index : index];
}

function allSettled(promises: Iterable<unknown>): Promise<PromiseSettledResult<unknown>[]> {
  const settle = (promise: unknown) =>
    Promise.resolve(promise).then(
      (value) => ({ status: "fulfilled", value }) as const,
      (reason: unknown) => ({ status: "rejected", reason }) as const,
    );
  return Promise.all(Array.from(promises, settle));
}

export function completeEngine(): void {
  Object.assign(globalThis, { TextEncoder, TextDecoder, atob: blocking.engine.atob, btoa: blocking.engine.btoa });
  Object.assign(Promise, { allSettled });
  Object.defineProperty(Array.prototype, "at", { value: at, writable: true });
}
