/**
 * The globals that browsers, Node.js and React Native have in common. `tsconfig.core.json` compiles everything but the platforms against
 * these alone. Anything else has to come from the `Platform`.
 */

declare function setTimeout(call: (...args: never[]) => void, ms?: number): object;
declare function clearTimeout(timer: object | undefined): void;
declare function queueMicrotask(call: () => void): void;
declare function atob(base64: string): string;
declare function btoa(bytes: string): string;
declare var reportError: ((error: unknown) => void) | undefined;
declare const console: { error(value: unknown): void };
declare const performance: { now(): number };

declare class TextEncoder {
  encode(text: string): Uint8Array<ArrayBuffer>;
  encodeInto(text: string, bytes: Uint8Array): { read: number };
}

declare class TextDecoder {
  decode(bytes: Uint8Array, options?: { stream: boolean }): string;
}

declare class URL {
  constructor(url: string);
  readonly href: string;
  readonly protocol: string;
}

declare class URLSearchParams {
  constructor(fields: Record<string, string>);
}

declare class AbortController {
  readonly signal: AbortSignal;
  abort(): void;
}

interface AbortSignal {
  readonly aborted: boolean;
  readonly reason?: unknown;
  addEventListener(type: "abort", listener: (event: unknown) => void): void;
  removeEventListener(type: "abort", listener: (event: unknown) => void): void;
}

/** Only a type, for the public interface. */
interface Blob {
  readonly size: number;
}
