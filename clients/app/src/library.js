// The library that apps import as "roomkeeper:app". The worker of a node embeds this file, and tests run it in memory: `host`
// keeps the rows and effects, and everything crosses to it as JSON text.

const { parse, stringify } = JSON;
const { isArray } = Array;
const { freeze, getPrototypeOf, hasOwn, keys } = Object;
const { isFinite, isInteger } = Number;
const plainObject = Object.prototype;

/** Deepest nesting of a row or view. */
const DEPTH_MAX = 100;
/** Deepest nesting of a message or answer: as for clients, see `check_readable` in crates/protocol. */
const SENT_DEPTH_MAX = 64;
/** An escape in JSON text: a backslash, or (in the group) half a surrogate pair. `stringify` escapes no whole pair. */
const ESCAPE = /\\\\|(\\ud[89a-f]..)/g;
/** Most rows that one list returns. */
const LIST_MAX = 1_000;
/** Most characters of a view's value, as JSON. */
const VIEW_MAX = 256 * 1024;

const asyncFunction = getPrototypeOf(async () => {});
const generatorFunction = getPrototypeOf(function* () {});

/** Thrown by `refuse`: the event is turned down for a reason that its sender reads. */
export class Refused extends Error {
  name = "Refused";
}

/**
 * What JSON would lose of `value`: `{at, why}` with the path to it, or undefined if nothing.
 *
 * Runs for every row that is written. QuickJS is slow at `for … of`, so it uses none.
 */
function loss(value, depth, max) {
  const type = typeof value;
  if (type !== "object") {
    if (type === "string" || isFinite(value) || type === "boolean") return undefined;
    return { at: "", why: type === "number" || type === "undefined" ? `is ${value}` : `is a ${type}` };
  }
  if (value === null) return undefined;
  if (depth === max) return { at: "", why: `is nested more than ${max} levels deep, or contains itself` };
  if (isArray(value)) {
    for (let index = 0; index < value.length; index++) {
      const lost = loss(value[index], depth + 1, max);
      if (lost) return { at: depth > 8 ? "…" : `[${index}]${lost.at}`, why: lost.why };
    }
    return undefined;
  }
  const prototype = getPrototypeOf(value);
  // Test runners give tests an `Object` of their own, so a plain object is known by having nothing above its prototype.
  if (prototype !== plainObject && prototype !== null && getPrototypeOf(prototype) !== null) {
    return { at: "", why: `is a ${prototype.constructor?.name || "class instance"}, not a plain object` };
  }
  const names = keys(value);
  for (let index = 0; index < names.length; index++) {
    const key = names[index];
    const field = value[key];
    // A field that is undefined reads back as such.
    if (field === undefined || isFinite(field) || typeof field === "string") continue;
    const lost = loss(field, depth + 1, max);
    if (lost) return { at: depth > 8 ? "…" : `.${key}${lost.at}`, why: lost.why };
  }
  return undefined;
}

/** The JSON text of a value, `what` or the row `key` of it. Throws if the value would read back as another one. */
function encode(value, what, key, depthMax = DEPTH_MAX) {
  const lost = loss(value, 0, depthMax);
  if (lost) {
    const row = key === undefined ? "" : `["${key}"]`;
    throw new TypeError(`${what}${row}${lost.at} ${lost.why}: only JSON values can be stored and sent`);
  }
  return stringify(value);
}

/** JSON text with U+FFFD for each half of a surrogate pair, which many parsers refuse. */
function wellFormed(json) {
  return json.includes("\\ud") ? json.replace(ESCAPE, (escape, half) => (half ? "\ufffd" : escape)) : json;
}

/** The JSON text of a message, event or answer. Throws if a node would refuse it from a client. */
function encodeSent(value, what) {
  const json = encode(value, what, undefined, SENT_DEPTH_MAX);
  if (wellFormed(json) === json) return json;
  throw new TypeError(`${what} has half a character: a text was cut within a surrogate pair, which \`text.toWellFormed()\` mends`);
}

/** The delay of a `tell` in whole milliseconds. One that has passed means at once. */
function delay(ms) {
  if (typeof ms === "number" && ms <= Number.MAX_SAFE_INTEGER) return Math.max(Math.ceil(ms), 0);
  const shown = typeof ms === "number" ? ms : nameOf(ms);
  throw new RangeError(`tell(room, event, after_ms) is ${shown}: expected a number of milliseconds up to ${Number.MAX_SAFE_INTEGER}`);
}

function text(value, what) {
  if (typeof value !== "string") throw new TypeError(`${what} is ${nameOf(value)}: expected a string`);
  if (value === "") throw new TypeError(`${what} is empty: expected at least one character`);
  if (!value.isWellFormed()) throw new TypeError(`${what} has half a character: half of a surrogate pair`);
  return value;
}

/** A key at which a list begins or ends. It may be left out, or be empty. */
function bound(key, what) {
  return key === undefined || key === null ? undefined : key === "" ? key : text(key, what);
}

function nameOf(value) {
  return value === null || value === undefined ? String(value) : `a ${typeof value}`;
}

function whole(value, max, what) {
  if (value === undefined || (isInteger(value) && value >= 0 && value <= max)) return value;
  throw new RangeError(`${what} is ${String(value)}: expected a whole number from 0 to ${max}`);
}

function handlersOf(definition, group) {
  const handlers = definition[group] ?? {};
  if (typeof handlers !== "object") throw new TypeError(`app({ ${group} }): expected an object of functions`);
  for (const name of keys(handlers)) handlerOf(handlers[name], `${group}.${name}`);
  return freeze({ __proto__: null, ...handlers });
}

function handlerOf(handler, name) {
  if (typeof handler !== "function") throw new TypeError(`app({ ${name} }): expected a function, not ${typeof handler}`);
  const kind = getPrototypeOf(handler);
  if (kind === asyncFunction) throw new TypeError(`app({ ${name} }) is async: handlers are synchronous`);
  if (kind === generatorFunction) throw new TypeError(`app({ ${name} }) is a generator: handlers are plain functions`);
  return handler;
}

/** The result of a handler, `name` or the one for a `type` of event; a promise would go on after the event's effects are fixed. */
function settled(result, name, type) {
  if (typeof result === "object" && result !== null && typeof result.then === "function") {
    throw new TypeError(`${type === undefined ? name : `${name}.${type}`} returned a promise: handlers are synchronous`);
  }
  return result;
}

export const ACTIONS = ["publish", "subscribe", "history", "create", "delete", "presence", "manage"];
/** The actions of a grant that names none. */
export const MEMBER = freeze(["publish", "subscribe", "history", "presence"]);

/** The actions of a grant: at least one, and all known. */
export function actionsOf(actions) {
  if (!isArray(actions)) throw new TypeError(`grant(user, actions) is ${nameOf(actions)}: expected an array of ${ACTIONS.join(", ")}`);
  if (actions.length === 0) throw new RangeError("grant(user, actions) is empty: name at least one action, or call revoke(user)");
  for (const action of actions) {
    if (!ACTIONS.includes(action)) throw new RangeError(`grant(user, actions): "${String(action)}" is unknown, expected ${ACTIONS.join(", ")}`);
  }
  return ACTIONS.filter((action) => actions.includes(action));
}

/** The `since` among the options of a grant. */
function sinceOf(options) {
  if (typeof options !== "object" || options === null) throw new TypeError(`grant(user, actions, options) is ${nameOf(options)}: expected { since }`);
  const { since, ...others } = options;
  for (const name of keys(others)) throw new TypeError(`grant(user, actions, { ${name} }): unknown, expected since`);
  if (since === undefined || since === "now" || since === "beginning") return since;
  throw new RangeError(`grant(user, actions, { since }) is "${String(since)}": expected "now" or "beginning"`);
}

/** The receiver of calls, and the sender of their results. The events are those of crates/apps/src/outbox/calls/intent.rs. */
export const CALLS = "~cluster:calls";

/** The options of a call, checked. */
function callOptionsOf(options, isMessageId = (id) => UUID.test(id.toLowerCase())) {
  if (typeof options !== "object" || options === null) {
    throw new TypeError(`call(service, request, options) is ${nameOf(options)}: expected { reply }, the name of a handler of \`told\``);
  }
  const { reply, context, stream = false, ref, ...others } = options;
  for (const name of keys(others)) throw new TypeError(`call(service, request, { ${name} }): unknown, expected reply, context, stream, ref`);
  const events = stream === "events" || undefined;
  if (typeof stream !== "boolean" && !events) throw new TypeError(`call(service, request, { stream }) is ${nameOf(stream)}: expected a boolean or "events"`);
  if (ref !== undefined) {
    if (!stream) throw new TypeError("call(service, request, { ref }): only a streamed answer is a message, so add { stream: true }");
    if (!isMessageId(text(ref, "call(service, request, { ref })"))) throw new RangeError("call(service, request, { ref }): expected the id of a message");
  }
  return { reply: text(reply, "call(service, request, { reply })"), context, stream: stream !== false, events, ref };
}

const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

const PLACES = ["local", "round_robin", "least_loaded"];
const UNITS = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 };
/** Shortest and longest idle time and lifetime of a session. */
const SESSION_MIN = 1_000;
const SESSION_MAX = 30 * UNITS.d;

function duration(text, what) {
  const [, amount, unit] = /^(\d{1,9})(ms|s|m|h|d)$/.exec(text) ?? [];
  const time = amount * UNITS[unit];
  if (time >= SESSION_MIN && time <= SESSION_MAX) return time;
  throw new RangeError(`app({ session: { ${what} } }): "${String(text)}" is no time from 1s to 30d, for example 20m`);
}

/** How an app's sessions live, `{ idle_ms, lifetime_ms, place }`. */
function sessionOf({ idle = "30m", lifetime = "1d", place = "local", ...others }) {
  for (const name of keys(others)) throw new TypeError(`app({ session: { ${name} } }): unknown, expected idle, lifetime, place`);
  if (typeof place !== "function" && !PLACES.includes(place)) {
    throw new TypeError(`app({ session: { place } }): expected ${PLACES.join(", ")} or a function`);
  }
  return freeze({ idle_ms: duration(idle, "idle"), lifetime_ms: duration(lifetime, "lifetime"), place });
}

/** Events that a session takes: anybody may begin one, and each event's id is kept until it ends. */
const EVENTS_MAX = 100_000;
/** Where a session keeps `{ began, last, events, over }`: no table of an app has this name. */
const CLOCK = ["", "session"];
/** What a session's room tells itself when its time may be up. */
const EXPIRE = '{"type":"expire"}';
/** The answer to the event that ended a session: the node deletes its room then. Same text in crates/apps/src/sessions.rs. */
const OVER = '"over"';

/** The sender of `joined` and `left`. Same text, and same key of a present user's row, in crates/apps/src/arrivals.rs. */
export const PRESENCE = "~cluster:presence";
/** The sender of `erased`, and of the `redacted` that follows a restore. Both are made in crates/export/src/removals/erased.rs. */
export const ERASURE = "~cluster:erasure";

let room = {};

/** The room `name`, as handlers see it. Events often come to the same room as the one before. */
function roomOf(name) {
  if (room.name === name) return room;
  const colon = name.indexOf(":");
  room = freeze({ name, kind: colon < 0 ? name : name.slice(0, colon), key: colon < 0 ? "" : name.slice(colon + 1) });
  return room;
}

const GROUPS = ["on", "told", "views"];
const HANDLERS = ["edit", "redact", "ended", "upgrade"];
const KNOWN = [...GROUPS, "access", "arrivals", "inputs", "session", ...HANDLERS];
/** The details of most events: they have no `ref`, and their sender does not manage the room. */
const NO_DETAILS = freeze({ canManage: false });

/**
 * Makes the library for one host:
 *
 *     get(table, key) → JSON text or undefined          set(table, key, JSON text or undefined)
 *     list(table, after, before, limit, last) → text of [[key, row], …]
 *     tell(room, JSON text, after_ms)      send(JSON text)      refuse(reason, is the session over)      looked(): a view read `from`
 *     grant(user, actions, since): without actions it revokes
 *     isMessageId(text), if its ids are not UUIDs
 */
export function library(host) {
  const apps = new WeakSet();
  /** While a handler runs: `{ told, depth, isOverLimit }`. The last two are about the call whose result it handles. */
  let running;

  const current = (name) => {
    if (running) return running;
    throw new RangeError(`${name} works only in handlers of events`);
  };

  const reject = (why, isSessionOver) => {
    host.refuse(why, isSessionOver);
    throw new Refused(why);
  };
  const refuse = (reason) => reject(String(reason).toWellFormed(), false);

  /** What a client sent. */
  const read = (json, what) => {
    try {
      return parse(json);
    } catch (error) {
      return refuse(`${what} cannot be read as JSON: ${error.message}`);
    }
  };

  const find = (handlers, name, what) => {
    const handler = handlers[name];
    if (handler) return handler;
    const names = keys(handlers).join(", ");
    return refuse(`there is no ${what} "${name}" here, only: ${names || "none"}`);
  };

  return freeze({
    app(definition) {
      for (const name of keys(definition)) {
        if (!KNOWN.includes(name)) throw new TypeError(`app({ ${name} }): unknown, expected ${KNOWN.join(", ")}`);
      }
      const { access = "token", arrivals = false, inputs = "public", session } = definition;
      if (typeof arrivals !== "boolean") throw new TypeError("app({ arrivals }): expected true or false");
      if (arrivals && session) throw new TypeError("app({ arrivals }): a session has one visitor, so use its first event and `ended` instead");
      if (access !== "token" && access !== "granted") throw new TypeError('app({ access }): expected "token" or "granted"');
      if (inputs !== "public" && inputs !== "private") throw new TypeError('app({ inputs }): expected "public" or "private"');
      if (session !== undefined && (typeof session !== "object" || session === null)) {
        throw new TypeError("app({ session }): expected an object");
      }
      const made = { ...definition, access, arrivals, inputs, session: session && sessionOf(session) };
      for (const group of GROUPS) made[group] = handlersOf(definition, group);
      for (const name of HANDLERS) if (definition[name] !== undefined) handlerOf(definition[name], name);
      apps.add(freeze(made));
      return made;
    },

    refuse,

    table(name) {
      text(name, "table(name)");
      const what = `the key of a row of "${name}"`;
      return freeze({
        get(key) {
          const row = host.get(name, text(key, what));
          return row === undefined ? undefined : parse(row);
        },
        set(key, row) {
          host.set(name, text(key, what), encode(row, name, key));
        },
        delete(key) {
          host.set(name, text(key, what), undefined);
        },
        list({ after, before, limit, last } = {}) {
          whole(limit, LIST_MAX, "list({ limit })");
          whole(last, LIST_MAX, "list({ last })");
          if (limit !== undefined && last !== undefined) throw new TypeError("list: use limit or last, not both");
          const [from, to] = [bound(after, "list({ after })"), bound(before, "list({ before })")];
          return parse(host.list(name, from, to, limit ?? last, last !== undefined));
        },
      });
    },

    value(name) {
      text(name, "value(name)");
      return freeze({
        get() {
          const row = host.get(name, "");
          return row === undefined ? undefined : parse(row);
        },
        set(value) {
          host.set(name, "", encode(value, name));
        },
        clear() {
          host.set(name, "", undefined);
        },
      });
    },

    tell(room, event, after_ms = 0) {
      const name = text(typeof room === "object" && room !== null ? room.name : room, "tell(room)");
      if (name === CALLS) throw new TypeError(`tell("${CALLS}"): this is no room, use call(service, request, { reply })`);
      if (typeof event?.type !== "string") throw new TypeError('tell(room, event): an event is an object with a "type"');
      host.tell(name, encodeSent(event, "event"), delay(after_ms));
    },

    send(data) {
      host.send(encodeSent(data, "data"));
    },

    grant(user, actions = MEMBER, options = {}) {
      host.grant(text(user, "grant(user)"), actionsOf(actions), sinceOf(options));
    },

    revoke(user) {
      host.grant(text(user, "revoke(user)"), [], undefined);
    },

    call(service, request, options) {
      const { told, depth, isOverLimit } = current("call");
      const { reply, ...others } = callOptionsOf(options, host.isMessageId);
      if (!told[reply]) throw new TypeError(`call(service, request, { reply: "${reply}" }): the app needs the handler told.${reply}`);
      if (request === undefined) throw new TypeError("call(service, request) is undefined: expected a JSON value");
      const id = crypto.randomUUID();
      const call = encodeSent({ id, service: text(service, "call(service)"), request, reply, ...others, depth: depth + 1 }, "call");
      // Otherwise an app that calls again after every failure would never stop.
      if (isOverLimit) console.error(`call("${service}") was dropped: its handler runs for too_many_calls, so retry with a timer`);
      else host.tell(CALLS, `{"call":${call}}`, 0);
      return id;
    },

    cancel(id) {
      current("cancel");
      if (!UUID.test(text(id, "cancel(id)"))) throw new RangeError("cancel(id): expected the id that call() returned");
      host.tell(CALLS, stringify({ cancel: id }), 0);
    },

    /** For the host: what it needs of an app to run it. Everything is JSON text, a string or a number. */
    open(definition) {
      if (!apps.has(definition)) throw new TypeError("the file has no `export default app({ … })`");
      const { access, arrivals, inputs, session, ended, upgrade, ...groups } = definition;
      const names = Object.fromEntries(GROUPS.map((group) => [group, keys(groups[group])]));
      const place = session?.place;
      const life = session && { ...session, place: typeof place === "function" ? "function" : place };
      const about = { ...names, access, arrivals, session: life, is_private: inputs === "private", upgrades: upgrade !== undefined };

      const clock = () => parse(host.get(...CLOCK) ?? "{}");
      const timeLeft = (began, last, now) => Math.min(last + session.idle_ms, began + session.lifetime_ms) - now;

      /** Notes that a session is in use. Its first event starts its time. */
      const use = (via, now, room) => {
        const { began, last = now, events = 0, over } = clock();
        // Its timer may be late. And another room cannot begin a session: it means one that has ended.
        const isLate = via === "client" && timeLeft(began ?? now, last, now) <= 0;
        if (over || isLate || (via === "room" && began === undefined)) reject("the session is over", true);
        if (events === EVENTS_MAX) refuse(`a session takes at most ${EVENTS_MAX} events: begin a new one`);
        if (began === undefined) host.tell(room, EXPIRE, Math.min(session.idle_ms, session.lifetime_ms));
        host.set(...CLOCK, stringify({ began: began ?? now, last: via === "client" ? now : last, events: events + 1 }));
      };

      /** Ends a session if its time is up or somebody said so. Runs `ended` once. */
      const end = ({ type, why = "closed" }, context) => {
        const { now, room } = context;
        const { began = now, last = now, over } = clock();
        if (over) return OVER;
        if (type === "expire") {
          const left = timeLeft(began, last, now);
          if (left > 0) return void host.tell(room.name, EXPIRE, left);
          why = now >= began + session.lifetime_ms ? "lifetime" : "idle";
        }
        if (ended) settled(ended(why, context), "ended");
        host.set(...CLOCK, stringify({ over: true }));
        return OVER;
      };

      /** Runs the handler of an edit or redaction, `name`. Returns its result. */
      const decide = (name, data, { from, via, json, redacted }, context) => {
        const handler = definition[name] ?? refuse(`the app cannot ${name} messages: it needs the handler app({ ${name} })`);
        if (redacted) {
          // The handler has removed what it kept of the message, and must not do so twice.
          const isAuthor = via === "client" && from === context.from;
          return name === "redact" && (isAuthor || context.canManage) ? undefined : refuse("the message is already redacted");
        }
        const target = { id: context.ref, from, via, data: json ? read(json, "the message") : undefined };
        return settled(handler(name === "edit" ? { target, data } : { target }, context), name);
      };

      /** Repeats a redaction that the room's restored rows have not seen. It was allowed then, so it comes from a managing author. */
      const redactAgain = ({ id, from, via }, context) => {
        decide("redact", undefined, { from, via }, { ...context, from, via, ref: id, canManage: true });
      };

      /** Notes who is present, so that each user's `joined` and `left` alternate whatever a node repeats or drops. */
      const arrive = (event, context) => {
        const [key, isPresent] = [`present:${event.user}`, event.type === "joined"];
        if ((host.get("", key) !== undefined) === isPresent) return;
        host.set("", key, isPresent ? "true" : undefined);
        if (arrivals) settled(groups.told[event.type]?.(event, context), "told", event.type);
      };

      /** Runs the handler of an event or change. Returns its answer, if it has one. */
      const dispatch = (data, context, change, target) => {
        const { via, now, room } = context;
        if (change) {
          if (session) use(via, now, room.name);
          const answer = decide(change, data, target, context);
          return answer === undefined ? undefined : encodeSent(answer, "the answer");
        }
        if (typeof data?.type !== "string") refuse('an event is an object with a "type"');
        if (via === "room" && context.from === PRESENCE) return arrive(data, context);
        if (via === "room" && context.from === ERASURE && data.type === "redacted") return redactAgain(data.target, context);
        if (session && via === "timer" && (data.type === "expire" || data.type === "end")) return end(data, context);
        if (session) use(via, now, room.name);
        const group = via === "client" ? "on" : "told";
        const handler = find(groups[group], data.type, "event");
        const answer = settled(handler(data, context), group, data.type);
        return via === "client" && answer !== undefined ? encodeSent(answer, "the answer") : undefined;
      };
      const outsideChain = freeze({ told: groups.told, depth: 0, isOverLimit: false });

      return {
        about: encode(about, "app"),

        /**
         * Runs the handler of an event. Returns its answer, if it has one.
         *
         * `details` may be missing, or is `{ ref, mentions, files, canManage, change: "edit" | "redact", target: { from, via, json, redacted } }`.
         */
        handle(event, id, from, via, now, room, details) {
          const data = read(event, "the event");
          const { ref, mentions, files, canManage, change, target } = details ? parse(details) : NO_DETAILS;
          const context = { id, from, via, now, room: roomOf(room), ref: ref ?? undefined, canManage };
          if (mentions?.all || mentions?.users?.length) context.mentions = { users: [], all: false, ...mentions };
          if (files?.length) context.files = files;
          const isResult = via === "room" && from === CALLS;
          running = isResult ? { told: groups.told, depth: data.depth, isOverLimit: data.error === "too_many_calls" } : outsideChain;
          try {
            return dispatch(data, context, change, target);
          } finally {
            running = undefined;
          }
        },

        /** Changes a room's rows from those of an older version to those of this one. */
        upgrade(from) {
          settled(upgrade(from), "upgrade");
        },

        /** The value of a view. */
        see(view, args, from, room) {
          // Asked by the node, before there is a room.
          if (view === "session.place" && typeof place === "function") {
            const { event, nodes } = parse(args);
            return encode(settled(place(event, nodes), "session.place") ?? null, "the node");
          }
          const handler = find(groups.views, view, "view");
          const viewer = {
            room: roomOf(room),
            get from() {
              host.looked();
              return from;
            },
          };
          // Where the view begins: QuickJS knows it, Node.js does not. The lines of a bundle would say nothing.
          const { fileName, lineNumber } = handler;
          const name = `${fileName && !fileName.endsWith(".bundle.js") ? `${fileName}:${lineNumber}: ` : ""}views.${view}`;
          // An error would hide the whole view for as long as one row has half a character.
          const value = wellFormed(encode(settled(handler(read(args, "args"), viewer), name) ?? null, name));
          if (value.length <= VIEW_MAX) return value;
          throw new RangeError(`${name} has ${value.length} characters: at most ${VIEW_MAX} are allowed, so show fewer rows`);
        },
      };
    },
  });
}
