// Rooms in memory, for tests of apps. Everything happens at once: an event, what it tells other rooms, and what they tell.
import { Buffer } from "node:buffer";
import { Calls } from "./calls.js";
import { ACTIONS, actionsOf, CALLS, ERASURE, MEMBER, PRESENCE, Refused } from "./library.js";
import { sandboxed } from "./sandbox.js";

/** Most rows that one list returns. */
const LIST_MAX = 1_000;
/** As a node's limits: bytes of a row, message or event, and how many of each an event may make. */
const ROW_MAX = 64 << 10;
const PARTS_MAX = 1_000;
/** Bytes of a table's name and a key; of all that one event makes; and what each of its parts counts beside its own. */
const KEY_MAX = 1_023;
const EVENT_MAX = 256 << 10;
const PART_BYTES = 64;
/** Events that follow from one publish: an app that tells itself to go on for ever fails here. */
const EVENTS_MAX = 100_000;

const { parse, stringify } = JSON;

/** In which order a node keeps rows: that of their UTF-8 bytes. */
function byKey([a], [b]) {
  return Buffer.compare(Buffer.from(a), Buffer.from(b));
}

/** The grammar of crates/types/src/name.rs. A user's own room begins with ~ and the user's name. */
function isRoomName(name) {
  return /^(?:~[^:\p{Cc}]+:|(?!~))[\w.~:-]+$/u.test(name) && !/^\.\.?$/.test(name) && Buffer.byteLength(name) <= 128;
}

/** The host of the library: rows and effects of whatever event runs. */
export class Memory {
  /** `{ rows, grants, is_view, written, tells, sends, changes, refused }` of the event that runs. */
  #turn;

  #here() {
    if (!this.#turn) throw new RangeError("there are no rows here: use the library in handlers, and run them with rooms()");
    return this.#turn;
  }

  #writes() {
    const turn = this.#here();
    if (turn.is_view) throw new RangeError("a view only reads: write, send and tell in a handler of `on` or `told`");
    return turn;
  }

  get(table, key) {
    return this.#here().rows.get(nameOf(table, key));
  }

  set(table, key, row) {
    const { rows, written } = this.#writes();
    const name = nameOf(table, key);
    if (row === undefined) rows.delete(name);
    else rows.set(name, fits(row, name, Buffer.byteLength(name)));
    written.add(name);
    fewer(written.size);
  }

  list(table, after = "", before, limit, is_last) {
    const prefix = `${table}\0`;
    const found = [...this.#here().rows]
      .filter(([name]) => name.startsWith(prefix))
      .map(([name, row]) => [name.slice(prefix.length), row])
      .filter(([key]) => key !== "" && byKey([key], [after]) > 0 && (before === undefined || byKey([key], [before]) < 0))
      .sort(byKey);
    if (limit === undefined && found.length > LIST_MAX) {
      throw new RangeError(`"${table}" has more than ${LIST_MAX} rows here: list them in parts, with limit and after`);
    }
    const rows = is_last ? found.slice(Math.max(found.length - limit, 0)) : found.slice(0, limit);
    return `[${rows.map(([key, row]) => `[${JSON.stringify(key)},${row}]`).join()}]`;
  }

  tell(room, event, after_ms) {
    const { tells } = this.#writes();
    if (!isRoomName(room)) throw new RangeError(`tell("${room}"): a room's name has 1 to 128 letters, digits and . _ ~ : -`);
    fewer(tells.push({ room, event: fits(event, "an event"), after_ms }));
  }

  send(data) {
    const { sends } = this.#writes();
    fewer(sends.push(fits(data, "a message")));
  }

  grant(user, actions) {
    const { grants, changes } = this.#writes();
    fewer(changes.push(user));
    setGrant(grants, user, actions);
  }

  refuse(reason) {
    if (this.#turn) this.#turn.refused ??= reason;
  }

  looked() {}

  /** Tests give messages any id. */
  isMessageId = () => true;

  /** Runs one event upon a room's state at the time `now`, or without a time a view. */
  #run({ rows, grants }, now, code) {
    const is_view = now === undefined;
    const turn = { rows, grants, is_view, written: new Set(), tells: [], sends: [], changes: [] };
    this.#turn = turn;
    try {
      turn.result = sandboxed(is_view ? noClock : () => now, code);
    } catch (error) {
      if (turn.refused === undefined || error instanceof Refused) throw error;
    } finally {
      this.#turn = undefined;
    }
    // A refusal stands even if the app caught it.
    if (turn.refused !== undefined) throw new Refused(turn.refused);
    if (is_view) return turn;
    const parts = [...turn.written].map((name) => name + (rows.get(name) ?? "")).concat(turn.sends, turn.tells.map(({ event }) => event));
    if (turn.result !== undefined) parts.push(fits(turn.result, "the answer"));
    const bytes = parts.reduce((sum, part) => sum + Buffer.byteLength(part) + PART_BYTES, 0);
    if (bytes > EVENT_MAX) throw new RangeError(`the app wrote, sent and told ${bytes} bytes at one event: at most ${EVENT_MAX} are allowed`);
    return turn;
  }

  rooms(library, apps, { now = Date.parse("2026-01-01T00:00:00Z") } = {}) {
    const opened = new Map(Object.entries(apps).map(([kind, app]) => [kind, { ...library.open(app), access: app.access, inputs: app.inputs }]));
    const states = new Map();
    const sent = new Map();
    const due = [];
    const lost = [];
    let ids = 0;

    const appOf = (room) => {
      const app = opened.get(room.split(":")[0]);
      if (app) return app;
      throw new Error(`no app serves ${room}: rooms() has ${[...opened.keys()].map((kind) => `${kind}:…`).join(", ")}`);
    };
    /** A room's state. That of a new room is not stored yet, and its `creator` has all actions. */
    const stateOf = (room, creator) => {
      if (states.has(room)) return states.get(room);
      const grants = appOf(room).access === "granted" ? new Map(creator === undefined ? [] : [[creator, ACTIONS]]) : undefined;
      return { rows: new Map(), messages: new Map(), grants };
    };
    const open = (room, creator) => states.set(room, stateOf(room, creator)).get(room);
    const sentOf = (room) => sent.get(room) ?? sent.set(room, []).get(room);
    const idOf = () => `00000000-0000-7000-8000-${String(++ids).padStart(12, "0")}`;

    const calls = new Calls({
      send: (room, data) => sentOf(room).push(data),
      open(room, id, data) {
        const message = { from: room, via: "room", json: stringify(data) };
        states.get(room).messages.set(id, message);
        sentOf(room).push(data);
        return message;
      },
      tell: (room, event, ref) => due.push({ from: CALLS, room, event: stringify(event), ref, at: now }),
      deliver: () => deliver(now),
    });

    const forget = (room) => {
      calls.forget(room);
      states.delete(room);
      sent.delete(room);
      for (let at = due.length - 1; at >= 0; at--) if (due[at].from === room && due[at].room === room) due.splice(at, 1);
    };

    /** Runs the events of one publish. `change` is "edit" or "redact" if they are such, and `ref` then names the target. */
    const run = (room, events, from, via, { id, ref, mentions, files, manage = false, change } = {}) => {
      const { handle, inputs } = appOf(room);
      const before = stateOf(room, via === "client" ? from : undefined);
      const { messages } = before;
      if (via === "client" && !manage) requireGrant(before, from, "publish");
      const canManage = via === "client" && (manage || Boolean(before.grants?.get(from).includes("manage")));
      const target = change && messages.get(ref);
      if (change && !target) throw new Error(`${room} has no message ${ref}: pass the same { id } to publish()`);
      const details = stringify({ ref, mentions, files, canManage, change, target });
      const ids = events.map((_, index) => (index === 0 && id) || idOf());
      // Copies, which a refusal or an error discards.
      const state = { ...before, rows: new Map(before.rows), grants: before.grants && new Map(before.grants) };
      const turns = events.map((event, index) => this.#run(state, now, () => handle(event, ids[index], from, via, now, room, details)));
      if (turns.reduce((sum, turn) => sum + turn.changes.length, 0) > PARTS_MAX) {
        throw new RangeError(`more than ${PARTS_MAX} calls of grant and revoke in one publish: tell the room itself to go on`);
      }
      states.set(room, state);
      if (change === "redact") redact(target);
      for (const [index, json] of change ? [] : events.entries()) {
        messages.set(ids[index], { from, via, json: inputs === "private" ? undefined : json });
      }
      const [result, tells, sends] = [turns.map((turn) => turn.result), turns.flatMap((turn) => turn.tells), turns.flatMap((turn) => turn.sends)];
      sentOf(room).push(...sends.map((data) => parse(data)));
      for (const tell of tells) {
        if (tell.room === CALLS) calls.take(room, parse(tell.event));
        else due.push({ ...tell, from: room, at: now + tell.after_ms });
      }
      if (via === "timer" && result[0] !== undefined) forget(room);
      return result.map((answer) => answer && parse(answer));
    };

    const deliver = (until) => {
      for (let events = 0; ; events++) {
        const next = due.reduce((first, tell) => (tell.at <= until && !(first?.at <= tell.at) ? tell : first), undefined);
        if (!next) break;
        if (events === EVENTS_MAX) throw new Error(`more than ${EVENTS_MAX} events follow from one: do the apps tell each other for ever?`);
        due.splice(due.indexOf(next), 1);
        now = Math.max(now, next.at);
        const { room, event, from, ref } = next;
        // No app can have such a name, so the event becomes a message. Any other name may be that of a forgotten app.
        if (!opened.has(room.split(":")[0]) && (room.startsWith("~") || !room.includes(":"))) {
          sentOf(room).push(parse(event));
          continue;
        }
        try {
          run(room, [event], from, from === room ? "timer" : "room", { ref });
        } catch (error) {
          if (error?.name !== "Refused") throw error;
          lost.push({ from, room, event: parse(event), reason: error.message });
        }
      }
      now = Math.max(now, until);
    };

    const submit = (room, events, from, options) => {
      const answers = run(room, events.map((event) => stringify(event)), from, "client", options);
      deliver(now);
      return answers;
    };

    const arrive = (type, room, user = "ann") => {
      if (!parse(appOf(room).about).arrivals) return;
      if (type === "joined") requireGrant(open(room, user), user, "subscribe");
      due.push({ from: PRESENCE, room, event: stringify({ type, user }), at: now });
      deliver(now);
    };

    return {
      publish(room, event, { from = "ann", id, ref, mentions, files, manage } = {}) {
        const events = Array.isArray(event) ? event : [event];
        const answers = submit(room, events, from, { id, ref, mentions, files, manage });
        return Array.isArray(event) ? answers : answers[0];
      },
      edit: (room, ref, data, { from = "ann", manage } = {}) => submit(room, [data], from, { ref, manage, change: "edit" })[0],
      redact: (room, ref, { from = "ann", manage } = {}) => submit(room, [null], from, { ref, manage, change: "redact" })[0],
      view: (room, view, args = {}, { from = "ann", manage } = {}) => {
        const { see } = appOf(room);
        const state = open(room, from);
        if (!manage) requireGrant(state, from, "subscribe");
        const { result } = this.#run(state, undefined, () => see(view, stringify(args), from, room));
        return parse(result);
      },
      grant: (room, user, actions = MEMBER) => setGrant(open(room).grants, user, actionsOf(actions)),
      revoke: (room, user) => setGrant(open(room).grants, user, []),
      grants: (room) => Object.fromEntries(states.get(room)?.grants ?? []),
      erase(user) {
        for (const [room, { grants, messages }] of states) {
          grants?.delete(user);
          for (const message of messages.values()) if (message.via === "client" && message.from === user) redact(message);
          if (parse(appOf(room).about).told.includes("erased")) {
            due.push({ from: ERASURE, room, event: stringify({ type: "erased", user }), at: now });
          }
        }
        deliver(now);
      },
      advance(ms) {
        deliver(now + ms);
      },
      end(room, why) {
        run(room, [JSON.stringify({ type: "end", why })], room, "timer");
        deliver(now);
      },
      join: (room, user) => arrive("joined", room, user),
      leave: (room, user) => arrive("left", room, user),
      calls: () => calls.list(),
      sent: sentOf,
      lost,
    };
  }
}

/** Sets a user's actions, or without any revokes the grant. */
function setGrant(grants, user, actions) {
  const call = actions.length > 0 ? "grant" : "revoke";
  if (!grants) throw new RangeError(`${call} works only in a room with grants: declare app({ access: "granted" })`);
  if (user === "" || Buffer.byteLength(user) > 128 || /\p{Cc}/u.test(user)) {
    throw new RangeError(`${call}(${stringify(user)}): a user's name has 1 to 128 bytes and no control characters`);
  }
  if (actions.length > 0) grants.set(user, actions);
  else grants.delete(user);
}

function requireGrant({ grants }, user, action) {
  if (grants && !grants.get(user)?.includes(action)) throw new Error(`no grant of ${user} allows ${action} in this room`);
}

function redact(message) {
  Object.assign(message, { json: undefined, redacted: true });
}

function nameOf(table, key) {
  if (Buffer.byteLength(table + key) <= KEY_MAX) return `${table}\0${key}`;
  throw new RangeError(`a key in "${table}" has ${Buffer.byteLength(key)} bytes: table and key together have at most ${KEY_MAX}`);
}

function noClock() {
  throw new RangeError("there is no clock here: the time is that of an event, `now`");
}

function fits(text, what, keyBytes = 0) {
  const bytes = keyBytes + Buffer.byteLength(text);
  if (bytes > ROW_MAX) throw new RangeError(`${what.replace("\0", "/")} has ${bytes} bytes: at most ${ROW_MAX} are allowed`);
  return text;
}

function fewer(parts) {
  if (parts > PARTS_MAX) throw new RangeError(`more than ${PARTS_MAX} rows, messages or events at one event: tell the room itself to go on`);
}
