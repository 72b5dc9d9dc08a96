/** The team chat's app, in memory. */
import { app, rooms, tell } from "@roomkeeper/app";
import { expect, test } from "vitest";

import team from "../../team-chat/app/team.js";

const ROOM = "team:private.plans.1";
const say = (text: unknown) => ({ type: "say", text });
const react = (emoji: string) => ({ type: "react", emoji, isOn: true });

/** A channel that ann manages, in which bob has written the message `hello`. */
function channel() {
  const all = rooms({ team }, { now: Date.parse("2030-01-01T18:00Z") });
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

test("a message with a file needs no text", () => {
  const { publish } = channel();
  const files = [{ id: "1", name: "a.jpg", type: "image/jpeg", size: 5 }];
  expect(() => publish(ROOM, say(""), { files })).not.toThrow();
  expect(() => publish(ROOM, say(""))).toThrow(/1 to 4000 characters/);
  expect(() => publish(ROOM, say(7), { files })).toThrow(/1 to 4000 characters/);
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

test("a reaction names a message and a known emoji, and can be taken back but not edited", () => {
  const { publish, edit, redact } = channel();
  publish(ROOM, react("👍"), { id: "reaction", ref: "hello" });
  expect(() => publish(ROOM, react("👍"))).toThrow(/needs ref/);
  expect(() => publish(ROOM, react("<b>"), { ref: "hello" })).toThrow(/is one of/);
  expect(() => edit(ROOM, "reaction", say("hi"))).toThrow(/only text messages/);
  expect(() => redact(ROOM, "reaction")).not.toThrow();
});

test("a mention asks the bot once, even if the answer mentions it too", () => {
  const { publish, calls, lost } = channel();
  for (const text of ["ann@bot.example", "@bottle", "Hello @bot, why?"]) publish(ROOM, say(text));
  expect(calls()).toMatchObject([{ request: { stream: true, messages: [{ role: "system" }, { content: "Hello @bot, why?" }] } }]);
  calls()[0]!.delta("Ask @bot again");
  calls()[0]!.answer();
  expect([calls(), lost]).toEqual([[], []]);
});

const toolCall = (json: string, name = "days_until") => ({ toolCalls: [{ id: "tool-1", name, arguments: json }] });

test.each([
  [toolCall('{"date":"2030-01-11"}'), '{"days":10}'],
  [toolCall('{"date":"2030-02-30"}'), "YYYY-MM-DD"],
  [toolCall('{"date":'), "a JSON object"],
  [toolCall("{}", "delete_all"), "the only tool"],
])("the bot gives the model one round of tool results, in the question's thread (%#)", (asked, result) => {
  const { publish, calls } = channel();
  publish(ROOM, say("@bot How long?"), { ref: "hello" });
  calls()[0]!.finish(asked);
  const messages = [
    { role: "system" },
    { role: "user", content: "@bot How long?" },
    { role: "assistant", tool_calls: [{ id: "tool-1" }] },
    { role: "tool", tool_call_id: "tool-1", content: expect.stringContaining(result) },
  ];
  expect(calls()).toMatchObject([{ ref: "hello", request: { messages } }]);
  calls()[0]!.finish(asked);
  expect(calls()).toEqual([]);
});

test("a deleted or erased question is not sent to the model again", () => {
  const { publish, redact, erase, calls } = channel();
  for (const from of ["ann", "bob", "carol"]) publish(ROOM, say(`@bot I am ${from}`), { from, id: from });
  redact(ROOM, "ann");
  erase("bob");
  for (const call of calls()) call.finish(toolCall("{}"));
  expect(calls().map(({ request }) => request.messages[1].content)).toEqual(["@bot I am carol"]);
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
