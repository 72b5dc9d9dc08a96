/** A program against `@roomkeeper/ai` of ef52f7c: a worker answers a chat, and a second device resumes, loads and deletes the answer. */
import { deepEqual, equal, fail, ok } from "node:assert/strict";
import type * as Ai from "@roomkeeper/ai";
import { type ClientOptions, createClient, type Room } from "@roomkeeper/client";
import type { UIMessage, UIMessageChunk } from "ai";

export interface Setting {
  /** The package of the first device and the worker. */
  readonly writer: typeof Ai;
  /** The package of the second device. */
  readonly reader: typeof Ai;
  /** `url` and `WebSocket`. */
  readonly options: ClientOptions;
  /** Makes the room's name unique. */
  readonly key: string;
}

const BEGINNING: UIMessageChunk[] = [
  { type: "start" },
  { type: "tool-input-available", toolCallId: "call", toolName: "weather", input: { city: "Oslo" } },
  { type: "tool-output-available", toolCallId: "call", output: "rain" },
  { type: "text-start", id: "text" },
  { type: "text-delta", id: "text", delta: "Take " },
];
const END: UIMessageChunk[] = [{ type: "text-delta", id: "text", delta: "a coat." }, { type: "text-end", id: "text" }, { type: "finish" }];

function describe({ role, parts }: UIMessage): string {
  const texts = parts.map((part) => ("toolCallId" in part ? `[${part.type} ${part.output}]` : "text" in part ? part.text : ""));
  return `${role}: ${texts.join("")}`;
}

/** Reads an answer's text to its end, or until it equals `enough`. */
async function readText(chunks: ReadableStream<UIMessageChunk>, enough?: string): Promise<string> {
  const reader = chunks.getReader();
  let text = "";
  while (text !== enough) {
    const { done, value } = await reader.read();
    if (done) break;
    if (value.type === "text-delta") text += value.delta;
  }
  reader.releaseLock();
  return text;
}

/** The id of Ann's first message, other than `handled`. */
async function requestId(room: Room, handled?: string): Promise<string> {
  for await (const item of room.consume("assistant")) if (item.kind === "message" && item.from === "ann" && item.id !== handled) return item.id;
  throw new Error("the consumer has ended");
}

export async function run({ writer, reader, options, key }: Setting): Promise<void> {
  const clients = ["ann", "ann", "bot"].map((user) => createClient({ ...options, user }));
  const [first, second, bot] = clients.map((client) => client.room(`ai-${key}`)) as [Room, Room, Room];
  try {
    const answer = await writer.roomTransport(first, { worker: "bot" }).sendMessages({
      chatId: key,
      trigger: "submit-message",
      messageId: undefined,
      messages: [{ id: "question", role: "user", parts: [{ type: "text", text: "Weather?" }] }],
      body: { model: "small" },
      abortSignal: undefined,
    });
    const id = await requestId(bot);
    const { messages, from, body } = await reader.loadRequest(bot, id, { limit: 10 });
    deepEqual([messages.map(describe), from, body], [["user: Weather?"], "ann", { model: "small" }]);

    const model = new TransformStream<UIMessageChunk, UIMessageChunk>();
    const output = model.writable.getWriter();
    const responded = writer.respond(bot, id, () => model.readable);
    for (const chunk of BEGINNING) await output.write(chunk);
    equal(await readText(answer, "Take "), "Take ");

    const transport = reader.roomTransport(second, { worker: "bot" });
    deepEqual((await transport.loadMessages()).map(describe), ["user: Weather?"]);
    const resumed = await transport.reconnectToStream({ chatId: key });
    ok(resumed);
    for (const chunk of END) await output.write(chunk);
    await output.close();
    await responded;
    equal(await readText(answer), "a coat.");
    equal(await readText(resumed), "Take a coat.");
    deepEqual((await transport.loadMessages(10)).map(describe), ["user: Weather?", "assistant: [tool-weather rain]Take a coat."]);
    equal(await transport.reconnectToStream({ chatId: key }), null);

    const chat = { messages: await transport.loadMessages() };
    transport.attach(chat);
    const deleted = transport.deleteMessage(chat.messages[1]!.id);
    await writer.respond(bot, await requestId(bot, id), () => fail("a deletion needs no answer"));
    await deleted;
    deepEqual((await transport.loadMessages()).map(describe), ["user: Weather?"]);
  } finally {
    await Promise.all(clients.map((client) => client.close()));
  }
}
