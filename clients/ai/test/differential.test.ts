/** Random answers must reach `useChat` through a room as they do through the AI SDK's own transport, apart from `data-incomplete`. */
import { DefaultChatTransport, type UIMessage, type UIMessageChunk } from "ai";
import { describe, expect, test } from "vitest";
import { Chat, eventsOf, newChat } from "./support.js";

const DONE = "data: [DONE]\n\n";
const ANSWERS = process.env["TEST_TIER"] === "all" ? 150 : 20;

const below = (limit: number) => Math.floor(Math.random() * limit);
const oneOf = <T>(...choices: T[]) => choices[below(choices.length)]!;
const upTo = <T>(count: number, make: (index: number) => T) => Array.from({ length: below(count + 1) }, (_, index) => make(index));

function text(): string {
  return upTo(6, () => oneOf("word ", "😀", "\ud83d", "\ude00", '"', "\\ud83d", "\\", "\n", "\u0000", "\u2028", "ü", "[DONE]")).join("");
}

function json(depth = 2): unknown {
  const scalars = [
    text,
    () => Math.random() * 10 ** (below(60) - 30),
    () => -below(2 ** 32) / 7,
    () => oneOf<unknown>(null, true, 2 ** 53, 5e-324),
  ];
  const nested = [
    () => upTo(4, () => json(depth - 1)),
    () => Object.fromEntries(upTo(4, () => [oneOf("name", "country", "area", "type", "error", text()), json(depth - 1)])),
    () => JSON.parse(`${"[".repeat(58 + depth * 2)}${"]".repeat(58 + depth * 2)}`),
  ];
  return oneOf<() => unknown>(...scalars, ...(depth > 0 ? [...nested, ...nested] : []))();
}

/** Cuts a text anywhere, also within a character. */
function pieces(whole: string): string[] {
  const cuts = [0, ...upTo(5, () => below(whole.length)).sort((a, b) => a - b)];
  return cuts.map((start, index) => whole.slice(start, cuts[index + 1]));
}

function words(kind: "text" | "reasoning", id: string): UIMessageChunk[] {
  const metadata = () => oneOf({}, {}, { providerMetadata: { model: { item: below(2) } } });
  const deltas = pieces(text() + text()).map((delta) => ({ type: `${kind}-delta` as const, id, delta, ...metadata() }));
  return [{ type: `${kind}-start`, id }, ...deltas, { type: `${kind}-end`, id }];
}

function toolCall(toolCallId: string): UIMessageChunk[] {
  const input = { value: json(1) };
  const outcomes: UIMessageChunk[] = [
    { type: "tool-output-available", toolCallId, output: json() },
    { type: "tool-output-error", toolCallId, errorText: text() },
    { type: "tool-approval-request", toolCallId, approvalId: toolCallId },
  ];
  return [
    { type: "tool-input-start", toolCallId, toolName: "query" },
    ...pieces(JSON.stringify(input)).map((inputTextDelta) => ({ type: "tool-input-delta" as const, toolCallId, inputTextDelta })),
    { type: "tool-input-available", toolCallId, toolName: "query", input },
    oneOf(...outcomes),
  ];
}

function part(id: string): UIMessageChunk[] {
  return oneOf<() => UIMessageChunk[]>(
    () => words("text", id),
    () => words("reasoning", id),
    () => toolCall(id),
    () => [{ type: "data-table", id: oneOf("a", id), data: json(), transient: below(4) === 0 }],
    () => [{ type: "source-url", sourceId: id, url: "https://example.com/", title: text() }],
    () => [{ type: "message-metadata", messageMetadata: { [oneOf("b", "a")]: json() } }],
  )();
}

/** The parts of a step may overlap. */
function step(number: number): UIMessageChunk[] {
  let parts = upTo(4, (index) => part(`${number}.${index}`));
  const chunks: UIMessageChunk[] = [{ type: "start-step" }];
  for (; parts.length > 0; parts = parts.filter((rest) => rest.length > 0)) chunks.push(...oneOf(...parts).splice(0, 1 + below(4)));
  return [...chunks, { type: "finish-step" }];
}

interface Answer {
  readonly chunks: UIMessageChunk[];
  /** What the route sends after them. */
  readonly ending: string;
  /** Of its `data-incomplete`. */
  readonly reason?: string;
}

function answer(): Answer {
  const all: UIMessageChunk[] = [{ type: "start" }, ...step(0), ...upTo(2, (index) => step(index + 1)).flat()];
  const some = all.slice(0, 1 + below(all.length));
  return oneOf<Answer>(
    { chunks: [...all, { type: "finish" }], ending: "" },
    { chunks: [...all, { type: "finish", finishReason: oneOf("stop", "tool-calls") }], ending: DONE },
    { chunks: [...all, { type: "finish", finishReason: "stop", messageMetadata: { last: json() } }], ending: DONE },
    { chunks: [...all, { type: "finish", finishReason: "length" }], ending: DONE, reason: "length" },
    { chunks: [...some, { type: "finish", finishReason: "other" }], ending: DONE, reason: "interrupted" },
    { chunks: some, ending: oneOf("", DONE), reason: "interrupted" },
    { chunks: [...some, { type: "abort" }], ending: DONE, reason: "stopped" },
    { chunks: [...some, { type: "error", errorText: text() }], ending: DONE, reason: "error" },
  );
}

function longAnswer(deltas: string[]): Answer {
  const id = `msg_${"0".repeat(50)}`;
  const chunks = deltas.map((delta) => ({ type: "text-delta" as const, id, delta }));
  return { chunks: [{ type: "start" }, { type: "text-start", id }, ...chunks, { type: "text-end", id }, { type: "finish" }], ending: DONE };
}

/** As text, so that the order of keys counts. The AI SDK shows a `step-start` only once another part follows it. */
function contentOf(message: UIMessage | undefined): string {
  const parts = message?.parts.filter(({ type }) => type !== "data-incomplete") ?? [];
  return JSON.stringify([message?.metadata, parts.slice(0, parts.findLastIndex(({ type }) => type !== "step-start") + 1)]);
}

function reasonsOf(message: UIMessage | undefined): unknown[] {
  return message?.parts.flatMap((part) => (part.type === "data-incomplete" ? [(part.data as { reason: string }).reason] : [])) ?? [];
}

async function compare(kind: "assistant" | "worker", { chunks, ending, reason }: Answer): Promise<void> {
  const http = new Chat({ transport: new DefaultChatTransport({ fetch: async () => new Response(eventsOf(chunks) + ending) }) });
  await http.sendMessage({ text: "Go" });
  const { open, answerWith, failures } = newChat(kind);
  answerWith(chunks, ending);
  const { chat } = await open();
  await chat.sendMessage({ text: "Go" });
  expect([chat.status, chat.error?.message]).toEqual([http.status, http.error?.message]);

  const reloaded = (await open()).chat;
  // The page stops reading at an error, just before the stream ends.
  await reloaded.resumeStream();
  for (const { messages } of [chat, reloaded]) {
    expect(contentOf(messages[1])).toBe(contentOf(http.messages[1]));
    expect(reasonsOf(messages[1])).toEqual(reason ? [reason] : []);
  }
  expect(failures).toEqual([]);
}

// Before any client draws random numbers, so that the seed decides them.
const answers = Array.from({ length: ANSWERS }, answer);

describe.each(["assistant", "worker"] as const)("%s", (kind) => {
  test.each([...answers.keys()])("random answer %d", (index) => compare(kind, answers[index]!));
  test("12,000 tokens", () => compare(kind, longAnswer(Array(12_000).fill(" the"))));
  test("one long piece of text", () => compare(kind, longAnswer(['"😀" '.repeat(15_000)])));
});

test.each([
  [DONE, undefined],
  ["", "interrupted"],
])("a route that sends neither start nor finish, and ends with %j", (ending, reason) =>
  compare("assistant", { chunks: words("text", "t"), ending, ...(reason && { reason }) }),
);
