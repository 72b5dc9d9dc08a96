/** What the page shows of incomplete answers, and of what its earlier versions stored. */
import { type Json, type Message, RoomkeeperError } from "@roomkeeper/client";
import { expect, test } from "vitest";

import { contentOf, isOutdated, mentionsIn, reactionsOf, reasonOf } from "../../team-chat/web/content.js";

const stored = <T>(data: T, from = "ann"): Message<T> => ({ kind: "message", id: "id", state: "stored", time: 1, own: false, from, data });
const delta = (text: string) => ({ type: "delta", call: "1", text });
const answer = (data: Json, ...parts: Json[]) => ({ ...stored(data, "team:public.general"), via: "room", parts });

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

test("a text mentions the team's users and everybody, but no addresses", () => {
  expect(mentionsIn("@Bob, @all and @eve", ["ann", "bob"])).toEqual({ users: ["bob"], all: true });
  expect(mentionsIn("ann@bob.example @bot", ["ann", "bob"])).toBeUndefined();
});

test("a name in code mentions nobody", () => {
  expect(mentionsIn("`@ann` **@bob**\n```\n@all\n```", ["ann", "bob"])).toEqual({ users: ["bob"], all: false });
});

test("a notification is outdated when its message is read or deleted", () => {
  const outdated = (message: object, view: object) =>
    isOutdated("id", { status: "live", read: 5, messages: [{ ...stored("Hi"), offset: 5, ...message }], ...view } as never);
  expect([outdated({}, {}), outdated({}, { read: 4 }), outdated({}, { status: "stale" })]).toEqual([true, false, false]);
  expect(outdated({ kind: "gap" }, { read: 4 })).toBe(true);
  expect([0, 1].map((unreadReplies) => outdated({ thread: true }, { root: { unreadReplies } }))).toEqual([true, false]);
});

test("a refusal shows a check's own words, and a manager's mute as a time", () => {
  expect(reasonOf(new RoomkeeperError("invalid", "message 0: …", false, { items: [{ reason: "No links" }] }))).toBe("No links");
  for (const until of [1, Number.MAX_SAFE_INTEGER])
    expect(reasonOf(new RoomkeeperError("forbidden", `restricted until ${until}: …`, false))).toMatch(
      /^A manager has muted you here until /,
    );
});

test("the bot names its tool without the arguments", () => {
  const toolCalls = [{ id: "1", name: "days_until", arguments: '{"date":"2030-01-01"}' }];
  expect(contentOf(answer({ type: "answered", call: "1", ok: true, text: "", toolCalls })).note).toBe("Used the tool “days until”");
});

test("a result without a stream is an answer, and a stop without a ref is a notice", () => {
  expect(contentOf(answer({ type: "answered", call: "1", ok: true, text: "Soup" }))).toMatchObject({
    kind: "answer",
    from: "bot",
    text: "Soup",
  });
  expect(contentOf(stored({ type: "stop", call: "1" }))).toMatchObject({ kind: "notice", text: "Stopped the bot's answer" });
});

test("a cut or abandoned answer keeps its text and says so", () => {
  const cut = answer(delta(""), { type: "answered", call: "1", ok: false, text: "So", error: "too_large", finishReason: "length" });
  expect(contentOf(cut)).toMatchObject({ text: "So", note: "The model did not finish its answer (length)." });
  const abandoned = contentOf({ ...answer(delta(""), delta("So")), progress: "abandoned" });
  expect(abandoned).toMatchObject({ kind: "answer", text: "So", note: expect.stringContaining("interrupted") });
});
