/** The team chat's app, in memory. */
import { rooms } from "@roomkeeper/app";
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
