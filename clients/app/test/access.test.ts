import { expect, expectTypeOf, test } from "vitest";
import { type AnswerOf, type App, app, type EventOf, grant, refuse, revoke, rooms, table, type ViewsOf } from "../src/index.js";

const said = table<string>("said");
const ALL = ["publish", "subscribe", "history", "create", "delete", "presence", "manage"];

const chat = app({
  access: "granted",
  on: {
    say({ text }: { text: string }, { id, from, ref, canManage }) {
      said.set(id, from);
      return { length: text.length, ref, canManage };
    },
    invite: ({ user, actions, options }) => grant(user, actions, options),
    remove: ({ user }) => revoke(user),
    fail: () => refuse("as you wish"),
  },
  told: {
    erased({ user }, { from }) {
      for (const [id, by] of said.list()) if (by === user && from === "~cluster:erasure") said.delete(id);
    },
  },
  edit: ({ target, data }, { from }) => (target.from === from ? { target, data } : refuse("not yours")),
  redact({ target }) {
    said.delete(target.id);
    return "ran";
  },
  views: { all: () => said.list(), by: ({ id }: { id: string }) => said.get(id) },
});

const say = { type: "say", text: "hi" };

test("a room's creator has all actions, and others what handlers or a backend grant them", () => {
  const world = rooms({ chat });
  const { publish, view, grants } = world;
  expect(() => publish("chat:a", { type: "fail" }, { from: "eve" })).toThrow("as you wish");
  expect(publish("chat:a", say)).toEqual({ length: 2, canManage: true });
  expect(() => publish("chat:a", { type: "fail" }, { from: "bob" })).toThrow(/^no grant/);
  expect(() => publish("chat:a", [{ type: "invite", user: "bob" }, { type: "fail" }])).toThrow("as you wish");
  expect(grants("chat:a")).toEqual({ ann: ALL });

  publish("chat:a", { type: "invite", user: "bob" });
  world.grant("chat:a", "cy", ["publish"]);
  expect(grants("chat:a")).toEqual({ ann: ALL, bob: ["publish", "subscribe", "history", "presence"], cy: ["publish"] });
  expect(publish("chat:a", say, { from: "bob", ref: "first" })).toEqual({ length: 2, ref: "first", canManage: false });
  expect(view("chat:a", "all", {}, { from: "bob" })).toHaveLength(2);
  expect(() => view("chat:a", "all", {}, { from: "cy" })).toThrow(/^no grant/);

  publish("chat:a", { type: "remove", user: "bob" }, { from: "backend", manage: true });
  world.revoke("chat:a", "cy");
  expect(grants("chat:a")).toEqual({ ann: ALL });
});

test("a grant that cannot work names the argument", () => {
  const { publish } = rooms({ chat, open: app({ on: { invite: () => grant("bob") } }) });
  const cases: [object, string][] = [
    [{ user: 7 }, "grant(user) is a number: expected a string"],
    [{ user: "a\nb" }, 'grant("a\\nb"): a user\'s name has 1 to 128 bytes'],
    [{ actions: "publish" }, "grant(user, actions) is a string: expected an array"],
    [{ actions: [] }, "or call revoke(user)"],
    [{ actions: ["publish", "read"] }, '"read" is unknown, expected publish, subscribe'],
    [{ options: "now" }, "expected { since }"],
    [{ options: { from: "now" } }, "grant(user, actions, { from }): unknown, expected since"],
    [{ options: { since: 5 } }, 'expected "now" or "beginning"'],
  ];
  for (const [fields, why] of cases) expect(() => publish("chat:a", { type: "invite", user: "bob", ...fields })).toThrow(why);
  expect(() => publish("open:a", { type: "invite" })).toThrow("grant works only in a room with grants");
  expect(() => app({ access: "private" as never })).toThrow('app({ access }): expected "token" or "granted"');
});

test("handlers decide about edits and redactions, and never see a redacted message", () => {
  const { publish, edit, redact, view } = rooms({ chat });
  publish("chat:a", [say, { type: "invite", user: "bob" }], { id: "first" });
  expect(edit("chat:a", "first", "new")).toEqual({ target: { id: "first", from: "ann", via: "client", data: say }, data: "new" });
  expect(() => edit("chat:a", "first", "new", { from: "bob" })).toThrow("not yours");
  expect(() => edit("chat:a", "other", "new")).toThrow("chat:a has no message other");

  expect([redact("chat:a", "first"), redact("chat:a", "first")]).toEqual(["ran", undefined]);
  expect(view("chat:a", "all")).toEqual([]);
  expect(() => redact("chat:a", "first", { from: "bob" })).toThrow("already redacted");
  expect(() => edit("chat:a", "first", "new")).toThrow("already redacted");
});

test("events named edit and redact are ordinary events, and do not stand in for the handlers", () => {
  const { publish, edit, redact } = rooms({ old: app({ on: { edit: () => "event", redact: () => "event" } }) });
  expect(publish("old:a", [{ type: "edit" }, { type: "redact" }], { id: "first" })).toEqual(["event", "event"]);
  expect(() => edit("old:a", "first", { type: "edit" })).toThrow("it needs the handler app({ edit })");
  expect(() => redact("old:a", "first")).toThrow("it needs the handler app({ redact })");
});

test("erasing a user revokes, redacts and tells the apps that listen", () => {
  const { publish, edit, erase, view, grants, lost } = rooms({ chat, deaf: app({ on: { say() {} } }) });
  publish("deaf:a", say, { from: "bob" });
  publish("chat:a", [say, { type: "invite", user: "bob" }], { id: "anns" });
  publish("chat:a", say, { from: "bob", id: "bobs" });
  erase("bob");
  expect([view("chat:a", "all"), grants("chat:a"), lost]).toEqual([[["anns", "ann"]], { ann: ALL }, []]);
  expect(() => edit("chat:a", "bobs", "new")).toThrow("already redacted");
});

test("an app's type has its events, answers and views", () => {
  type Chat = typeof chat;
  expectTypeOf(chat).toExtend<App>();
  expectTypeOf<EventOf<Chat>["type"]>().toEqualTypeOf<"say" | "invite" | "remove" | "fail">();
  expectTypeOf<{ type: "say"; text: string }>().toExtend<EventOf<Chat>>();
  expectTypeOf<{ type: "say"; text: number }>().not.toExtend<EventOf<Chat>>();
  expectTypeOf<{ type: "invite"; anything: 1 }>().toExtend<EventOf<Chat>>();
  expectTypeOf<AnswerOf<Chat, "say">["length"]>().toEqualTypeOf<number>();
  expectTypeOf<AnswerOf<Chat, "invite">>().toEqualTypeOf<null>();
  expectTypeOf<ViewsOf<Chat>["by"]>().toEqualTypeOf<{ readonly args: { id: string }; readonly value: string | null }>();
  expectTypeOf<ViewsOf<Chat>["all"]["args"]>().toBeUnknown();
});
