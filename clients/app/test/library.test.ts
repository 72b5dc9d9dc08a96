import { expect, test } from "vitest";
import { app, refuse, rooms, send, table, tell, value } from "../src/index.js";

const rows = table<unknown>("rows");

test("an event for a room that can have no app becomes a message, and a wrong name is refused", () => {
  const { publish, sent } = rooms({ test: app({ on: { go: ({ to }) => tell(to, { type: "hello" }) } }) });
  for (const to of ["audit-log", "~ann@example.com:inbox"]) {
    publish("test:1", { type: "go", to });
    expect(sent(to)).toEqual([{ type: "hello" }]);
  }
  for (const to of ["test:ann@example.com", "~ann", "..", ""]) expect(() => publish("test:1", { type: "go", to })).toThrow("tell(");
});

test("only JSON values are stored, and an error says which part is none", () => {
  const cyclic: Record<string, unknown> = {};
  cyclic.self = cyclic;
  const refused: [unknown, string][] = [
    [Number.NaN, 'rows["a"] is NaN'],
    [undefined, 'rows["a"] is undefined'],
    [{ list: [1, undefined] }, 'rows["a"].list[1] is undefined'],
    [{ at: new Date(0) }, 'rows["a"].at is a Date, not a plain object'],
    [new Map(), 'rows["a"] is a Map'],
    [{ big: 1n }, 'rows["a"].big is a bigint'],
    [cyclic, "nested more than 100 levels deep, or contains itself"],
  ];
  const kept = [0, "", null, { a: [true, { b: "ü\0" }] }, { gone: undefined }, JSON.parse('{"__proto__": 1}')];
  const { publish } = rooms({
    test: app({
      on: {
        refused: ({ at }) => rows.set("a", refused[at]?.[0]),
        kept({ at }) {
          rows.set("a", kept[at]);
          return rows.get("a");
        },
      },
    }),
  });
  for (const [at, [, why]] of refused.entries()) {
    expect(() => publish("test:1", { type: "refused", at })).toThrow(why);
  }
  for (const [at, kept_] of kept.entries()) {
    expect(publish("test:1", { type: "kept", at })).toEqual(JSON.parse(JSON.stringify(kept_)));
  }
});

test("lists are sorted by key, and limited at the end that is asked for", () => {
  const last = value<string>("rows");
  const { publish } = rooms({
    test: app({
      on: {
        fill() {
          last.set("no row");
          for (const key of ["b", "ä", "a", "\u{1f600}", "\uffee"]) rows.set(key, 1);
        },
        list: ({ range }) => rows.list(range).map(([key]) => key),
      },
    }),
  });
  publish("test:1", { type: "fill" });
  const list = (range?: object) => publish("test:1", { type: "list", range });
  expect(list()).toEqual(["a", "b", "ä", "\uffee", "\u{1f600}"]);
  expect(list({ after: "a", before: "\u{1f600}", limit: 2 })).toEqual(["b", "ä"]);
  expect(list({ last: 2 })).toEqual(["\uffee", "\u{1f600}"]);
  expect(list({ last: 0 })).toEqual([]);
  expect(() => list({ limit: 1001 })).toThrow("expected a whole number from 0 to 1000");
});

test("tells wait for their time, arrive in order, and refused ones are listed", () => {
  const { publish, advance, sent, lost } = rooms({
    test: app({
      on: {
        begin(_, { room }) {
          tell(room, { type: "later" }, 1_000);
          tell("test:2", { type: "never" });
        },
      },
      told: { later: (_, { now, via }) => send({ now, via }), never: () => refuse("never") },
    }),
  }, { now: 5_000 });
  publish("test:1", { type: "begin" });
  advance(999);
  expect(sent("test:1")).toEqual([]);
  advance(1);
  expect(sent("test:1")).toEqual([{ now: 6_000, via: "timer" }]);
  expect(lost).toEqual([{ from: "test:1", room: "test:2", event: { type: "never" }, reason: "never" }]);
});

test("a delay that has passed means at once, and a fraction is rounded up", () => {
  const { publish, advance, sent } = rooms({
    test: app({ on: { begin: ({ ms }, { room }) => tell(room, { type: "tick" }, ms) }, told: { tick: (_, { now }) => send(now) } }),
  }, { now: 5_000 });
  publish("test:1", [{ type: "begin", ms: 10.2 }, { type: "begin", ms: -2_000 }]);
  advance(100);
  expect(sent("test:1")).toEqual([5_000, 5_011]);
});

test("a throw in an async function undoes the publish, and names its error", () => {
  const pay = async () => {
    rows.set("a", 1);
    throw new Error("half done");
  };
  const { publish, view } = rooms({ test: app({ on: { pay: () => void pay() }, views: { all: () => rows.list() } }) });
  expect(() => publish("test:1", { type: "pay" })).toThrow("half done");
  expect(view("test:1", "all")).toEqual([]);
});

test("a view shows half a character as U+FFFD, and has no clock", () => {
  const { view } = rooms({ test: app({ views: { cut: () => ["😀".slice(0, 1), "\\ud83d"], time: () => Date.now() } }) });
  expect(view("test:1", "cut")).toEqual(["\ufffd", "\\ud83d"]);
  expect(() => view("test:1", "time")).toThrow("there is no clock here");
});

test("definitions that cannot work are refused when they are made", () => {
  expect(() => app({ on: { async later() {} } })).toThrow("on.later }) is async: handlers are synchronous");
  expect(() => app({ told: { one: 1 as never } })).toThrow("expected a function, not number");
  expect(() => app({ onn: {} } as never)).toThrow("app({ onn }): unknown, expected on, told");
  expect(() => app({ session: { idle: "20 minutes" } })).toThrow('"20 minutes" is no time from 1s to 30d, for example 20m');
  expect(() => app({ session: { lifetime: "31d" } })).toThrow("app({ session: { lifetime } })");
  expect(() => app({ session: { place: "here" } } as never)).toThrow("expected local, round_robin, least_loaded or a function");
  expect(() => app({ session: { idel: "20m" } } as never)).toThrow("unknown, expected idle, lifetime, place");
});

test("a handler sees whom an event mentions", () => {
  const { publish } = rooms({ test: app({ on: { say: (_, { mentions }) => mentions ?? "nobody" } }) });
  const answers = [{ users: ["bob"] }, { all: true }, {}].map((mentions) => publish("test:1", { type: "say" }, { mentions }));
  expect(answers).toEqual([{ users: ["bob"], all: false }, { users: [], all: true }, "nobody"]);
});

test("a handler sees the descriptions of an event's files", () => {
  const { publish } = rooms({ test: app({ on: { say: (_, { files }) => files ?? "none" } }) });
  const photo = { id: "1", name: "a.jpg", type: "image/jpeg", size: 5 };
  expect([[photo], []].map((files) => publish("test:1", { type: "say" }, { files }))).toEqual([[photo], "none"]);
});
