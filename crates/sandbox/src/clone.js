// `structuredClone` for apps. Of the packages that offer it, core-js takes milliseconds to load in each context, and
// @ungap/structured-clone loses the offsets of views and the holes of arrays.

const ERRORS = { __proto__: null, EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError };
const BOXES = [Boolean, Number, String, BigInt];
const UNCLONABLE = [Promise, WeakMap, WeakSet, Symbol];

/** @type {(what: string) => never} */
function refuse(what) {
  throw new DOMException(`${what} could not be cloned`, "DataCloneError");
}

/** @type {(object: object, key: string, value: unknown, enumerable: boolean) => void} */
function define(object, key, value, enumerable) {
  Object.defineProperty(object, key, { value, enumerable, writable: true, configurable: true });
}

/** The copy of an object, without the objects that it contains. @type {(value: any, copies: Map<object, object>) => any} */
function shell(value, copies) {
  if (Array.isArray(value)) return new Array(value.length);
  if (Object.getPrototypeOf(value) === Object.prototype) return {};
  if (value instanceof Date) return new Date(value.getTime());
  if (value instanceof RegExp) return new RegExp(value.source, value.flags);
  if (value instanceof Map) return new Map();
  if (value instanceof Set) return new Set();
  if (value instanceof ArrayBuffer) return value.slice(0);
  if (value instanceof DataView) return new DataView(clone(value.buffer, copies), value.byteOffset, value.byteLength);
  if (ArrayBuffer.isView(value)) {
    return new globalThis[value[Symbol.toStringTag]](clone(value.buffer, copies), value.byteOffset, value.length);
  }
  if (value instanceof DOMException) return new DOMException(value.message, value.name);
  if (value instanceof Error) return new (ERRORS[value.name] ?? Error)(value.message);
  if (BOXES.some((box) => value instanceof box)) return Object(value.valueOf());
  if ([...UNCLONABLE, URL, URLSearchParams].some((kind) => value instanceof kind)) refuse(`a ${value.constructor.name}`);
  return {};
}

/** @type {(value: any, copies: Map<object, object>) => any} */
function clone(value, copies) {
  if (typeof value === "function" || typeof value === "symbol") refuse(`a ${typeof value}`);
  if (typeof value !== "object" || value === null) return value;
  if (copies.has(value)) return copies.get(value);
  const copy = shell(value, copies);
  copies.set(value, copy);
  if (Array.isArray(copy) || Object.getPrototypeOf(copy) === Object.prototype) {
    for (const key of Object.keys(value)) {
      if (key === "__proto__") define(copy, key, clone(value[key], copies), true);
      else copy[key] = clone(value[key], copies);
    }
  } else if (copy instanceof Map) {
    for (const [key, entry] of value) copy.set(clone(key, copies), clone(entry, copies));
  } else if (copy instanceof Set) {
    for (const entry of value) copy.add(clone(entry, copies));
  } else if (copy instanceof Error) {
    for (const key of ["stack", "cause"]) if (key in value) define(copy, key, clone(value[key], copies), false);
  }
  return copy;
}

/** @type {(value: unknown, options?: { transfer?: ArrayBuffer[] }) => unknown} */
function structuredClone(value, options) {
  const copy = clone(value, new Map());
  for (const buffer of options?.transfer ?? []) buffer.transfer();
  return copy;
}

/** Adds the global. */
export function install() {
  define(globalThis, "structuredClone", structuredClone, false);
}
