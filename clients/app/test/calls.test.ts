import { expect, test, vi } from "vitest";
import { app, type CallResult, call, cancel, rooms, send, tell } from "../src/index.js";

const bot = app({
  on: {
    ask: ({ options }) => call("bot", { q: 1 }, options),
    stop: ({ id }) => cancel(id),
    forge: () => tell("~cluster:calls", { type: "call" }),
  },
  told: {
    answered: (result: CallResult, { from }) => send({ ...result, from }),
    again({ error }: CallResult) {
      send(error ?? "ok");
      call("bot", null, { reply: "again" });
    },
  },
  redact() {},
  views: { calls: () => call("bot", null, { reply: "answered" }) },
});

const result = { type: "answered", from: "~cluster:calls", depth: 1 };

test("a call waits until the test answers it, once", () => {
  const { publish, calls, sent } = rooms({ bot });
  const ask = { type: "ask", options: { reply: "answered", context: [7] } };
  const [id, other] = publish("bot:a", [ask, ask]);
  expect(() => publish("bot:a", [ask, { type: "none" }])).toThrow("there is no event");
  const [first, second, ...rest] = calls();
  expect([first, rest]).toMatchObject([{ id, room: "bot:a", service: "bot", request: { q: 1 } }, []]);
  expect(() => first?.delta("a")).toThrow("it needs { stream: true }");
  first?.answer({ a: 2 });
  second?.answer("busy", 503);
  expect(sent("bot:a")).toEqual([
    { ...result, call: id, context: [7], ok: true, status: 200, body: { a: 2 } },
    { ...result, call: other, context: [7], ok: false, status: 503, body: "busy", error: "status" },
  ]);
  expect(() => first?.fail("timeout")).toThrow("has ended already");
});

test("a response that may quote a key loses its body", () => {
  const { publish, calls, sent } = rooms({ bot });
  const id = publish("bot:a", { type: "ask", options: { reply: "answered", context: [7] } });
  calls()[0]?.answer("wrong key sk-1", 401);
  expect(sent("bot:a")).toEqual([{ ...result, call: id, context: [7], ok: false, status: 401, error: "status" }]);
});

test("a stream sends deltas until its own room cancels it", () => {
  const { publish, calls, sent } = rooms({ bot });
  const id = publish("bot:a", { type: "ask", options: { reply: "answered", stream: true } });
  publish("bot:b", { type: "stop", id });
  for (const text of ["a", "b"]) calls()[0]?.delta(text);
  publish("bot:a", { type: "stop", id });
  publish("bot:a", { type: "stop", id });
  const deltas = ["", "a", "b"].map((text) => ({ type: "delta", call: id, text }));
  expect(sent("bot:a")).toEqual([...deltas, { ...result, call: id, ok: false, error: "cancelled", text: "ab" }]);
});

const toolCalls = [{ id: "t", name: "book", arguments: "{}" }];

test.each([
  [undefined, { ok: true, finishReason: "stop" }],
  [{ toolCalls }, { ok: true, finishReason: "tool_calls", toolCalls }],
  [
    { finishReason: "length", toolCalls },
    { ok: false, error: "too_large", finishReason: "length", skipped: ["tool_calls"] },
  ],
  [{ finishReason: "refusal" }, { ok: false, error: "interrupted", finishReason: "refusal" }],
])("a model finishes with %j", (details, expected) => {
  const { publish, calls, sent } = rooms({ bot });
  const id = publish("bot:a", { type: "ask", options: { reply: "answered", stream: true } });
  calls()[0]?.finish(details);
  expect(sent("bot:a").at(-1)).toEqual({ ...result, call: id, status: 200, text: "", ...expected });
});

test("a reply stores events until it is redacted", () => {
  const { publish, redact, calls, sent } = rooms({ bot });
  const id = publish("bot:a", { type: "ask", options: { reply: "answered", stream: "events", ref: "question" } });
  const open = calls()[0]!;
  open.delta("a", [1]);
  expect([open.ref, sent("bot:a").at(-1)]).toEqual(["question", { type: "delta", call: id, text: "a", events: [1] }]);
  redact("bot:a", open.messageId!);
  open.delta("b");
  expect(sent("bot:a").slice(2)).toEqual([{ ...result, call: id, ok: false, error: "cancelled", text: "" }]);
});

test("an app that answers every result with a call is stopped", () => {
  const { publish, calls, sent } = rooms({ bot });
  const logged = vi.spyOn(console, "error").mockImplementation(() => {});
  publish("bot:a", { type: "ask", options: { reply: "again" } });
  while (calls().length > 0) calls()[0]?.answer();
  expect(sent("bot:a")).toEqual([...Array(32).fill("ok"), "too_many_calls"]);
  expect(logged).toHaveBeenCalledExactlyOnceWith(expect.stringContaining("was dropped"));
  logged.mockRestore();
});

test.each([
  [{ type: "ask" }, "expected { reply }"],
  [{ type: "ask", options: { reply: "answerd" } }, "the app needs the handler told.answerd"],
  [{ type: "ask", options: { reply: "answered", url: "x" } }, "unknown, expected reply, context, stream"],
  [{ type: "ask", options: { reply: "answered", stream: 1 } }, "expected a boolean"],
  [{ type: "ask", options: { reply: "answered", ref: "a" } }, "only a streamed answer is a message"],
  [{ type: "stop", id: "7" }, "expected the id that call() returned"],
  [{ type: "forge" }, "this is no room"],
])("%j is an error", (event, message) => {
  expect(() => rooms({ bot }).publish("bot:a", event)).toThrow(message);
});

test("a view cannot call", () => {
  expect(() => rooms({ bot }).view("bot:a", "calls")).toThrow("call works only in handlers of events");
});
