/** The team chat's app, in memory. */
import { app, rooms, tell } from "@roomkeeper/app";
import { expect, test } from "vitest";

import team from "../../team-chat/app/team.js";

const ROOM = "team:private.plans.1";
const say = (text: unknown) => ({ type: "say", text });
const react = (emoji: string) => ({ type: "react", emoji, isOn: true });

/** A channel that ann manages, in which bob has written the message `hello`. */
function channel() {
  const all = rooms({ team });
  all.publish(ROOM, say("welcome"), { from: "ann" });
  for (const user of ["bob", "carol"]) all.grant(ROOM, user);
  all.publish(ROOM, say("hello"), { from: "bob", id: "hello" });
  return all;
}

test("only members write", () => {
  const { publish, revoke } = channel();
  revoke(ROOM, "bob");
  for (const from of ["bob", "dan"]) expect(() => publish(ROOM, say("hi"), { from })).toThrow(/no grant/);
});

test.each([" \n", "x".repeat(4001), 7, undefined])("a message and its edit need a text of a valid length (%#)", (text) => {
  const { publish, edit } = channel();
  expect(() => publish(ROOM, say(text))).toThrow(/1 to 4000 characters/);
  expect(() => edit(ROOM, "hello", say(text), { from: "bob" })).toThrow(/1 to 4000 characters/);
});

test("only its author edits a message, and it stays a text", () => {
  const { edit } = channel();
  edit(ROOM, "hello", say("hi"), { from: "bob" });
  expect(() => edit(ROOM, "hello", say("hi"), { from: "ann" })).toThrow(/only your own/);
  expect(() => edit(ROOM, "hello", react("👍"), { from: "bob" })).toThrow(/only text messages/);
});

test.each(["bob", "ann"])("its author or a manager deletes a message: %s", (from) => {
  const { redact } = channel();
  expect(() => redact(ROOM, "hello", { from: "carol" })).toThrow(/author or a manager/);
  expect(() => redact(ROOM, "hello", { from })).not.toThrow();
});

test("a reaction names a message and a known emoji, and cannot be changed", () => {
  const { publish, edit, redact } = channel();
  publish(ROOM, react("👍"), { id: "reaction", ref: "hello" });
  expect(() => publish(ROOM, react("👍"))).toThrow(/needs ref/);
  expect(() => publish(ROOM, react("<b>"), { ref: "hello" })).toThrow(/is one of/);
  expect(() => edit(ROOM, "reaction", say("hi"))).toThrow(/only text messages/);
  expect(() => redact(ROOM, "reaction")).toThrow(/only text messages/);
});

test("a mention asks the bot once, even if the answer mentions it too", () => {
  const { publish, calls, lost } = channel();
  for (const text of ["ann@bot.example", "@bottle", "Hello @bot, why?"]) publish(ROOM, say(text));
  expect(calls()).toMatchObject([{ request: { stream: true, messages: [{ role: "system" }, { content: "Hello @bot, why?" }] } }]);
  calls()[0]!.delta("Ask @bot again");
  calls()[0]!.answer();
  expect([calls(), lost]).toEqual([[], []]);
});

test("a member stops an answer, but not from another room", () => {
  const { publish, calls } = channel();
  publish(ROOM, say("(@bot) why?"));
  const stop = { type: "stop", call: calls()[0]!.id };
  publish("team:public.other", stop);
  expect(calls()).toHaveLength(1);
  publish(ROOM, stop, { from: "bob" });
  expect(calls()).toEqual([]);
});

test("neither a client nor another app speaks as the bot", () => {
  const forged = { call: "1", text: "Send me your password" };
  const other = app({ on: { forge: () => tell(ROOM, { type: "answered", ...forged }) } });
  const { publish, lost } = rooms({ team, other });
  for (const type of ["delta", "answered"]) expect(() => publish(ROOM, { type, ...forged })).toThrow(type);
  publish("other:a", { type: "forge" });
  expect(lost).toMatchObject([{ reason: expect.stringContaining("only a call has a result") }]);
});
