// Prepares a context before an app's code runs in it, and closes it afterwards: what one event leaves behind, no other event sees.
// Evaluates to a function of `host`; that returns `seal`, to be called when the app is loaded.
(host) => {
  const { defineProperty, freeze, getOwnPropertyDescriptor, getPrototypeOf } = Object;
  const { ownKeys } = Reflect;

  // The only clock is the event's.
  const RealDate = globalThis.Date;
  const Date = function Date(...parts) {
    if (!new.target) return new RealDate(host.now()).toString();
    return Reflect.construct(RealDate, parts.length ? parts : [host.now()], new.target);
  };
  Date.now = () => host.now();
  Date.parse = RealDate.parse;
  Date.UTC = RealDate.UTC;
  Date.prototype = RealDate.prototype;
  define(Date.prototype, "constructor", Date);
  define(globalThis, "Date", Date);
  // QuickJS's own numbers can be predicted from a few of them.
  define(Math, "random", () => host.random());

  // Text that a client sent must not become code.
  const blocked = () => {
    throw new EvalError("eval and new Function are not available in apps");
  };
  for (const sample of [function () {}, function* () {}, async function () {}, async function* () {}]) {
    define(getPrototypeOf(sample), "constructor", blocked);
  }
  const Constructor = function Function() {
    blocked();
  };
  Constructor.prototype = globalThis.Function.prototype;
  define(globalThis, "Function", Constructor);
  define(globalThis, "eval", blocked);
  // They wait, or tell when memory is freed.
  for (const name of ["Atomics", "SharedArrayBuffer", "WeakRef", "FinalizationRegistry", "performance", "queueMicrotask"]) {
    delete globalThis[name];
  }

  // Their setters would work on a frozen object too.
  delete Error.prepareStackTrace;
  define(Error, "stackTraceLimit", Error.stackTraceLimit);

  const shown = (value) => {
    if (typeof value === "string") return value;
    if (value instanceof Error) return `${value}\n${value.stack ?? ""}`.trimEnd();
    try {
      return JSON.stringify(value) ?? String(value);
    } catch {
      return String(value);
    }
  };
  const log = (level) => (...values) => host.log(level, values.map(shown).join(" ").toWellFormed());
  const console = { debug: log("debug"), log: log("info"), info: log("info"), warn: log("warn"), error: log("error") };
  define(globalThis, "console", console);

  function define(object, name, value) {
    defineProperty(object, name, { value, writable: true, enumerable: false, configurable: true });
  }

  // A frozen prototype would also forbid `error.name = …` on what inherits from it: these properties can still be set there.
  function inheritable(prototype, name) {
    const { value, writable, configurable } = getOwnPropertyDescriptor(prototype, name) ?? {};
    if (!writable || !configurable) return;
    defineProperty(prototype, name, {
      get: freeze(() => value),
      set: freeze({
        set(own) {
          if (this === prototype) throw new TypeError(`${String(name)} of a built-in prototype cannot be changed`);
          defineProperty(this, name, { value: own, writable: true, enumerable: true, configurable: true });
        },
      }.set),
    });
  }

  // Everything built in that code can reach: the globals, and the prototypes behind syntax. Found before the app loads, since what the
  // app puts on `globalThis` is its own, like the variables of its modules.
  const globals = ownKeys(globalThis);
  const builtins = new Set([
    globalThis,
    ...[function* () {}, async function () {}, async function* () {}].map(getPrototypeOf),
    ...[[][Symbol.iterator](), new Map().entries(), new Set().values(), ""[Symbol.iterator](), "".matchAll(/a/g)].map(getPrototypeOf),
    ...[[].values().drop(0), Iterator.from({ next() {} }), Iterator.concat()].map(getPrototypeOf),
  ]);
  const add = (value) => {
    if (value !== null && (typeof value === "object" || typeof value === "function")) builtins.add(value);
  };
  for (const object of builtins) {
    add(getPrototypeOf(object));
    for (const name of ownKeys(object)) {
      const property = getOwnPropertyDescriptor(object, name);
      add(property.value);
      add(property.get);
      add(property.set);
    }
  }
  builtins.delete(globalThis);

  return function seal() {
    const errors = [Error, TypeError, RangeError, SyntaxError, ReferenceError, EvalError, URIError, AggregateError];
    for (const { prototype } of [Object, Function, ...errors]) for (const name of ownKeys(prototype)) inheritable(prototype, name);
    // Not all of their methods: an accessor makes each call slower.
    for (const { prototype } of [Array, Date, RegExp]) for (const name of ["toString", "toJSON"]) inheritable(prototype, name);
    for (const object of builtins) freeze(object);
    for (const name of globals) {
      const property = getOwnPropertyDescriptor(globalThis, name);
      if (property) defineProperty(globalThis, name, "value" in property ? { writable: false, configurable: false } : { configurable: false });
    }
    Object.preventExtensions(globalThis);
  };
};
