/** What the page shows of incomplete answers, and of what its earlier versions stored. */
import type { Json, Message } from "@roomkeeper/client";
import { expect, test } from "vitest";

import { contentOf, reactionsOf } from "../../team-chat/web/content.js";

const stored = <T>(data: T, from = "ann"): Message<T> => ({ kind: "message", id: "id", state: "stored", time: 1, own: false, from, data });
const delta = (text: string) => ({ type: "delta", call: "1", text });
const answer = (data: Json, ...parts: Json[]) => ({ ...stored(data, "team:public.general"), via: "room", parts });

test("a reaction with isOn: false cancels that user's earlier ones of the same emoji", () => {
  const react = (from: string, emoji: string, isOn: boolean) => stored({ type: "react" as const, emoji, isOn }, from);
  const first = [react("ann", "👍", true), react("ann", "🎉", true), react("bob", "👍", true)];
  const latestReactions = [...first, react("ann", "👍", false), react("bob", "👍", false), react("bob", "👍", true)];
  expect(reactionsOf({ latestReactions }).map(({ key, users }) => `${key} ${users}`)).toEqual(["🎉 ann", "👍 bob"]);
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
