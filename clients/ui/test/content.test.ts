/** Reactions, mentions and errors. */
import { type Message, RoomkeeperError } from "@roomkeeper/client";
import { expect, test } from "vitest";

import { explain } from "../src/errors.js";
import { formatsFor } from "../src/formats.js";
import { isIncomplete, reactionsOf } from "../src/message/content.js";
import { EVERYBODY, mentionsIn, suggest, typedName } from "../src/message/mentions.js";
import { ENGLISH } from "../src/texts.js";

const stored = <T>(data: T, from = "ann"): Message<T> => ({ kind: "message", id: "id", state: "stored", time: 1, own: false, from, data });
const PEOPLE = [
  ...Object.entries({ a: "Ann", al: "Ann Lee", b: "Bob", b2: "Bob", e: "Émile (tutor)" }).map(([id, name]) => ({ id, name })),
  EVERYBODY,
];

test("a reaction with isOn: false cancels that user's earlier ones of the same emoji", () => {
  const react = (from: string, emoji: string, isOn: boolean) => stored({ type: "react" as const, emoji, isOn }, from);
  const first = [react("ann", "👍", true), react("ann", "🎉", true), react("bob", "👍", true)];
  const latestReactions = [...first, react("ann", "👍", false), react("bob", "👍", false), react("bob", "👍", true)];
  const reactionTotals = [{ data: first[0]!.data, users: 2, own: [] }];
  const tallies = reactionsOf({ latestReactions, reactionTotals });
  expect(tallies.map(({ key, count, users }) => `${key} ${count} ${users}`)).toEqual(["🎉 1 ann", "👍 1 bob"]);
});

test("reactions are counted by the server's totals", () => {
  const reactionTotals = [{ data: { type: "react" as const, emoji: "👍", isOn: true }, users: 120, own: ["mine"] }];
  expect(reactionsOf({ latestReactions: [], reactionTotals })).toMatchObject([{ key: "👍", count: 120, own: ["mine"] }]);
});

test("a reaction shows only emoji", () => {
  const latestReactions = ["❤️", "👩🏽‍🚀", "🇫🇷", "pay me", "12345", null, { emoji: 1 }].map((data) => stored(data));
  expect(reactionsOf({ latestReactions, reactionTotals: [] }).map(({ key }) => key)).toEqual(["❤️", "👩🏽‍🚀", "🇫🇷"]);
});

test.each([
  ["@ann, @all and @eve", { users: ["a"], all: true }],
  ["@Ann Lee and @Émile (tutor)", { users: ["al", "e"], all: false }],
  ["ann@bob.example @Anna", undefined],
  ["@Annさん、＠all你好", { users: ["a"], all: true }],
  ["`@Bob` **@Ann**\n```\n@all\n```", { users: ["a"], all: false }],
])("finds the mentions in %j", (text, expected) => {
  expect(mentionsIn(text, PEOPLE)).toEqual(expected);
});

test("a failed answer and an abandoned stream are incomplete", () => {
  const answer = (ok: boolean) => ({ via: "room", data: { type: "delta", call: "1", text: "Half" }, parts: [{ call: "1", ok }] });
  expect([answer(true), answer(false), { data: "Half", progress: "abandoned" }].map(isIncomplete)).toEqual([false, true, true]);
});

test("the chosen suggestion decides between people of one name", () => {
  expect(mentionsIn("@Bob", PEOPLE, [PEOPLE[3]]).users).toEqual(["b2"]);
});

test.each(["jo", "mary-j", "neil", "O’N"])("%j suggests a compound name", (typed) => {
  const mary = { id: "m", name: "Mary-Jo O'Neil" };
  expect(suggest(typed, [...PEOPLE, mary])).toEqual([mary]);
});

test("suggestions ignore accents, and follow an input method's at sign", () => {
  expect(suggest(typedName("你好＠emi"), PEOPLE)).toEqual([PEOPLE[4]]);
});

test.each([
  ["invalid", { items: [{ reason: "No links" }] }, /^No links$/],
  ["forbidden", { cause: "restricted", until: 1798866620244 }, /^You cannot write here until .*\d:\d\d/],
  ["forbidden", { cause: "restricted", until: Number.MAX_SAFE_INTEGER }, /^You cannot write here until/],
  ["client_storage_full", {}, /cancel some/],
  ["too_large", { cause: "storage_limit" }, /^The space for messages/],
  ["too_large", { cause: "client_file_too_large", file: { index: 1, maxBytes: 5 } }, /b\.txt/],
  ["bad_request", { cause: "of_a_later_server" }, /^Something went wrong/],
])("the error %s (%j) becomes a sentence", (code, details, sentence) => {
  const chat = { texts: ENGLISH, formats: formatsFor("en") };
  expect(explain(new RoomkeeperError(code, "…", false, details), chat, [{ name: "a.txt" }, { name: "b.txt" }])).toMatch(sentence);
});
