import type { Json } from "../types/values.js";

/**
 * Returns a value as others will receive it: dates become strings, and undefined fields are dropped. Throws a `TypeError` where
 * `JSON.stringify` would silently change or lose data.
 * @param name of the argument, for the error
 */
export function toJson(value: unknown, name: string): Json {
  const paths = new Map<unknown, string>();
  const text = JSON.stringify(value, function (this: Record<string, unknown>, key: string, converted: unknown): unknown {
    const parent = paths.get(this);
    const isElement = Array.isArray(this);
    const path = parent === undefined ? name : isElement ? `${parent}[${key}]` : `${parent}.${key}`;
    if (converted === undefined && parent !== undefined && !isElement) return undefined;
    const kind = unsupported(this[key], converted);
    if (kind) throw new TypeError(`${path}: JSON cannot hold ${kind}; convert it to a string, number, array or plain object`);
    if (typeof converted === "object") paths.set(converted, path);
    return converted;
  });
  return JSON.parse(text) as Json;
}

/** Names a value that JSON cannot hold. `converted` is the result of its `toJSON`, if it has one. */
function unsupported(original: unknown, converted: unknown): string | undefined {
  // The `toJSON` of Node's `Buffer` returns an object.
  const value = ArrayBuffer.isView(original) ? original : converted;
  if (value === null) return original instanceof Date ? "an invalid Date" : undefined;
  if (typeof value === "number") return Number.isFinite(value) ? undefined : String(value);
  const tag = Object.prototype.toString.call(value).slice(8, -1);
  return ["String", "Boolean", "Array", "Object"].includes(tag) ? undefined : value === undefined ? "undefined" : `this ${tag}`;
}

/** The size of a text in UTF-8. */
export function byteLength(text: string): number {
  return new TextEncoder().encode(text).length;
}
