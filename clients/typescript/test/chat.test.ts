import { expect, it } from "vitest";
import { answerOf, byRecency, firstUnread, type Message, tallyReactions } from "../src/index.js";

function message(offset: number, from: string, data = "", fields: Partial<Message<string>> = {}): Message<string> {
  return { kind: "message", id: `m${offset}`, state: "stored", offset, from, own: from === "ann", time: 0, data, ...fields };
}

it("tallies each user once per reaction", () => {
  const latestReactions = [
    message(1, "bob", "+"),
    message(2, "ann", "+"),
    message(3, "ann", "+"),
    message(4, "bob"),
    message(5, "bob", "-"),
  ];
  expect(tallyReactions({ latestReactions }, (data) => data || undefined)).toEqual([
    { key: "+", count: 2, users: ["bob", "ann"], own: ["m2", "m3"] },
    { key: "-", count: 1, users: ["bob"], own: [] },
  ]);
});

it("tallies the totals, also where several have one key", () => {
  const latestReactions = [message(1, "bob", "a"), message(2, "bob", "A"), message(3, "bob", "long")];
  const reactionTotals = [
    { data: "a", users: 120, own: [] },
    { data: "A", users: 1, own: [] },
    { data: "old", users: 1, own: ["m0"] },
  ];
  expect(tallyReactions({ latestReactions, reactionTotals }, (data) => data.toLowerCase())).toEqual([
    { key: "old", count: 1, users: [], own: ["m0"] },
    { key: "a", count: 120, users: ["bob"], own: [] },
    { key: "long", count: 1, users: ["bob"], own: [] },
  ]);
});

it("the first unread message is neither own nor quiet, but may be a call's answer", () => {
  const answer = message(4, "room", "", { unread: false, via: "room", stream: "open" });
  const messages = [message(1, "bob"), message(2, "ann"), message(3, "bob", "", { unread: false }), answer];
  expect([0, 1, 4].map((read) => firstUnread(messages, read)?.offset)).toEqual([1, 4, undefined]);
});

it("sorts rooms by their last message", () => {
  expect(byRecency([{}, { lastTime: 1 }, { lastTime: 2 }])).toEqual([{ lastTime: 2 }, { lastTime: 1 }, {}]);
});

it("reads an answer from its deltas or its result, and not from a user's imitation", () => {
  const delta = (text: string) => ({ type: "delta", call: "c", text });
  const result = { type: "answered", call: "c", ok: true, text: "Hello" };
  const growing = { data: delta(""), parts: [delta("He"), delta("l")] };
  expect(answerOf({ ...growing, via: "room" })).toEqual({ call: "c", text: "Hel" });
  expect(answerOf({ ...growing, parts: [delta("Hello"), result], via: "room" })).toEqual({ call: "c", text: "Hello", result });
  expect(answerOf({ data: result, via: "room" })).toEqual({ call: "c", text: "Hello", result });
  expect([answerOf(growing), answerOf({ data: null, via: "room" })]).toEqual([undefined, undefined]);
});
