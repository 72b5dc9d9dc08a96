// Makes Node.js look like a node's sandbox while a handler or view runs in memory, so that what fails on a node fails in tests too.
// examples/test/runtime.test.ts compares the two.
import process from "node:process";
import { inspect } from "node:util";
import * as v8 from "node:v8";
import { methods } from "./locale.js";

/** The globals of a node. */
const GLOBALS = new Set(
  `globalThis self undefined NaN Infinity Object Function Array Boolean Number BigInt String Symbol Date RegExp JSON Math Reflect Proxy
  Promise Iterator Map Set WeakMap WeakSet ArrayBuffer DataView Int8Array Uint8Array Uint8ClampedArray Int16Array Uint16Array Int32Array
  Uint32Array BigInt64Array BigUint64Array Float16Array Float32Array Float64Array DisposableStack AsyncDisposableStack Error AggregateError
  EvalError RangeError ReferenceError SuppressedError SyntaxError TypeError URIError DOMException eval isFinite isNaN parseFloat parseInt
  decodeURI decodeURIComponent encodeURI encodeURIComponent escape unescape console crypto atob btoa structuredClone TextEncoder
  TextDecoder URL URLSearchParams`.split(/\s+/),
);
/** Globals of Node.js that can be enumerable. Other enumerable ones are the app's, or those of its packages. */
const ENUMERABLE =
  /^((set|clear)(Timeout|Interval|Immediate)|queueMicrotask|global|process|Buffer|performance|fetch|navigator|\w+Storage)$/;
/** Bun and Deno have no working hooks for promises. */
const hooks = "bun" in process.versions || "deno" in process.versions ? undefined : v8.promiseHooks;

/** @typedef {[object: object, name: string, property: PropertyDescriptor | undefined]} Change */

/** Defines or deletes properties. Returns the changes that undo this. @type {(changes: Change[]) => Change[]} */
function apply(changes) {
  // Before any change: in Node.js, reading a descriptor loads a lazy global, whose code needs the others.
  const before = changes.map(([object, name]) => /** @type {Change} */ ([object, name, Object.getOwnPropertyDescriptor(object, name)]));
  for (const [object, name, property] of changes) {
    if (property) Reflect.defineProperty(object, name, property);
    else Reflect.deleteProperty(object, name);
  }
  return before;
}

/** @type {(object: object, name: string, value: unknown) => Change} */
const replace = (object, name, value) => [object, name, { value, writable: true, configurable: true }];

/** What undoes the sandbox, while code runs in it. @type {Change[]} */
let undo = [];

/** Whether code of the test runner runs now. */
let isOutside = false;

/** Runs code of the test runner, which needs all of Node.js. @type {<Result>(code: () => Result) => Result} */
function outside(code) {
  const redo = apply(undo);
  isOutside = true;
  try {
    return code();
  } finally {
    isOutside = false;
    apply(redo);
  }
}

/** The globals that a node has in a different form. @type {(now: () => number) => Record<string, unknown>} */
function substitutes(now) {
  const { console, crypto, Date: RealDate, Function: RealFunction, TextDecoder: RealDecoder, URL: RealUrl } = globalThis;
  const blocked = () => {
    throw new EvalError("eval and new Function are not available in apps");
  };
  /** zod tries `Function` when it makes its first schema, and does without it on a node. Here that happened outside the sandbox. */
  const compile = (/** @type {unknown} */ _, /** @type {string[]} */ parts) => {
    const caller = outside(() => new Error().stack?.split("\n").find((line) => / at /.test(line) && !line.includes("sandbox.js")));
    return /node_modules[\\/]zod[\\/]/.test(caller ?? "") ? RealFunction(...parts) : blocked();
  };
  const log = (/** @type {"debug" | "log" | "info" | "warn" | "error"} */ level) => [
    level,
    (/** @type {unknown[]} */ ...values) => outside(() => console[level](...values)),
  ];
  return {
    self: globalThis,
    eval: blocked,
    Function: new Proxy(RealFunction, { construct: compile, apply: (target, _, parts) => compile(target, parts) }),
    console: Object.fromEntries(/** @type {const} */ (["debug", "log", "info", "warn", "error"]).map(log)),
    crypto: { randomUUID: crypto.randomUUID.bind(crypto), getRandomValues: crypto.getRandomValues.bind(crypto) },
    Date: new Proxy(RealDate, {
      apply: () => new RealDate(now()).toString(),
      construct: (_, parts, target) => Reflect.construct(RealDate, parts.length > 0 ? parts : [now()], target),
      get: (_, name) => (name === "now" ? now : Reflect.get(RealDate, name)),
    }),
    TextDecoder: new Proxy(RealDecoder, {
      construct(_, parts, target) {
        const decoder = Reflect.construct(RealDecoder, parts, target);
        if (decoder.encoding !== "utf-8") throw new RangeError(`TextDecoder("${parts[0]}"): apps decode only utf-8`);
        return decoder;
      },
    }),
    URL: new Proxy(RealUrl, { get: (_, name) => (/ObjectURL$/.test(String(name)) ? undefined : Reflect.get(RealUrl, name)) }),
  };
}

/** @type {(name: string) => boolean} */
function isMissing(name) {
  // Test runners keep their state under such names.
  if (GLOBALS.has(name) || name.startsWith("__")) return false;
  return ENUMERABLE.test(name) || !Object.prototype.propertyIsEnumerable.call(globalThis, name);
}

/** Throws unless all promises are fulfilled. Only `inspect` tells the state of one at once. @type {(promises: Promise<unknown>[]) => void} */
function checkFulfilled(promises) {
  for (const promise of promises) {
    const [, state, reason] = /^[^{]*\{\s*<(pending|rejected)>(.*)\}$/s.exec(inspect(promise)) ?? [];
    if (state === "pending") throw new TypeError("it started a promise that goes on: handlers are synchronous");
    if (state === "rejected") throw new Error(`a promise was rejected:${reason}`);
  }
}

/**
 * Runs the code of an app with the globals, clock, time zone and locale of a node.
 *
 * @type {<Result>(now: () => number, code: () => Result) => Result}
 */
export function sandboxed(now, code) {
  /** @type {Promise<unknown>[]} */
  const promises = [];
  const changes = [
    ...Object.entries(substitutes(now)).map(([name, value]) => replace(globalThis, name, value)),
    ...methods.map(([prototype, name, method]) => replace(prototype, name, method)),
    ...Object.getOwnPropertyNames(globalThis)
      .filter(isMissing)
      .map((name) => /** @type {Change} */ ([globalThis, name, undefined])),
  ];
  const zone = process.env["TZ"];
  const isUtc = [0, 6].every((month) => new Date(2026, month).getTimezoneOffset() === 0);
  if (!isUtc) process.env["TZ"] = "UTC";
  undo = apply(changes);
  // Only now: the lazy globals that `apply` loads start promises of their own.
  const unhook = hooks?.onInit((promise) => void (isOutside || promises.push(promise)));
  const known = new Set(Object.keys(globalThis));
  try {
    const result = code();
    const added = Object.keys(globalThis).find((name) => !known.has(name));
    if (added !== undefined) {
      Reflect.deleteProperty(globalThis, added);
      throw new TypeError(`globalThis.${added}: globals can be added only while the app loads`);
    }
    if (promises.length > 0) outside(() => checkFulfilled(promises));
    return result;
  } finally {
    unhook?.();
    apply(undo);
    if (!isUtc && zone === undefined) delete process.env["TZ"];
    else if (!isUtc) process.env["TZ"] = zone;
    // The event has failed for these already: they must not end the test runner too.
    for (const promise of promises) promise.catch(() => {});
  }
}
