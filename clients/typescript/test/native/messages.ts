/** The messages between Hermes and its host. */
import type { Engine } from "./host/engine.js";
import type { Files } from "./host/files.js";
import type { Network } from "./host/network.js";
import type { Sqlite } from "./host/sqlite.js";

export interface Services {
  readonly engine: Engine;
  readonly files: Files;
  readonly network: Network;
  readonly sqlite: Sqlite;
}

export interface Result {
  readonly value?: unknown;
  readonly error?: string;
}

export type ToHost =
  /** Without an id, Hermes pauses until it has the result. */
  | { readonly kind: "call"; readonly id?: number; readonly service: keyof Services; readonly method: string; readonly args: unknown[] }
  /** Hermes pauses until there are messages for it, or its next timer is due. */
  | { readonly kind: "wait"; readonly ms: number | undefined }
  | { readonly kind: "result"; readonly id: number; readonly result: Result }
  | { readonly kind: "problem"; readonly text: string };

export type ToHermes =
  | { readonly kind: "run"; readonly id: number; readonly name: string; readonly args: unknown[] }
  | { readonly kind: "event"; readonly name: string; readonly payload: object }
  | { readonly kind: "result"; readonly id: number; readonly result: Result };

/** The reply to `wait`. */
export interface Turn {
  readonly messages: ToHermes[];
  readonly areTimersPaused: boolean;
}

/** Precedes a message on Hermes's output, which has the debugger's remarks too. */
export const MARK = "@@";
const HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, "0"));

/** Returns one line of ASCII. */
export function encode(message: unknown): string {
  const json = JSON.stringify(message, function (this: Record<string, unknown>, key, value: unknown) {
    const original = this[key];
    return original instanceof Uint8Array ? { $hex: Array.from(original, (byte) => HEX[byte]).join("") } : value;
  });
  return json.replace(/[^ -~]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

export function decode<T>(line: string): T {
  return JSON.parse(line, (_, value: { $hex?: string } | null) => {
    const hex = value?.$hex;
    return hex === undefined ? value : new Uint8Array(hex.length / 2).map((_, at) => Number.parseInt(hex.slice(2 * at, 2 * at + 2), 16));
  });
}

export function resultOf(task: () => unknown): Promise<Result> {
  return new Promise((resolve) => resolve(task())).then(
    (value) => ({ value }),
    (error: unknown) => ({ error: String(error) }),
  );
}

export function unwrap({ value, error }: Result): unknown {
  if (error !== undefined) throw new Error(error);
  return value;
}
