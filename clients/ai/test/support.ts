/** A node, and a model whose output the test writes. */
import { readFileSync } from "node:fs";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { Chat as ReactChat } from "@ai-sdk/react";
import { createClient, type Room } from "@roomkeeper/client";
import {
  AbstractChat,
  type ChatInit,
  type ChatState,
  convertToModelMessages,
  jsonSchema,
  stepCountIs,
  streamText,
  tool,
  type UIMessage,
  type UIMessageChunk,
} from "ai";
import { MockLanguageModelV3 } from "ai/test";
import { afterAll, beforeAll, expect, onTestFinished } from "vitest";
import { WebSocket } from "ws";
import { startNodes } from "../../typescript/test/support/cluster.js";
import { type Generate, loadRequest, respond, roomTransport } from "../src/index.js";

type ModelPart = Awaited<ReturnType<MockLanguageModelV3["doStream"]>>["stream"] extends ReadableStream<infer Part> ? Part : never;

const inputSchema = jsonSchema<{ city: string }>({ type: "object" });
const tools = {
  weather: tool({ inputSchema, execute: ({ city }) => `rain in ${city}` }),
  book: tool({ inputSchema, needsApproval: true, execute: () => "booked" }),
  locate: tool({ inputSchema, outputSchema: jsonSchema<string>({ type: "string" }) }),
};
const usage = { inputTokens: { total: 1, noCache: 1, cacheRead: 0, cacheWrite: 0 }, outputTokens: { total: 1, text: 1, reasoning: 0 } };

/** Keeps its messages as React's `Chat` does. */
class PlainChat extends AbstractChat<UIMessage> {
  constructor({ messages = [], ...init }: ChatInit<UIMessage>) {
    const state: ChatState<UIMessage> = {
      status: "ready",
      error: undefined,
      messages,
      snapshot: (value) => structuredClone(value),
      pushMessage(message) {
        state.messages = [...state.messages, message];
      },
      popMessage() {
        state.messages = state.messages.slice(0, -1);
      },
      replaceMessage(index, message) {
        state.messages = state.messages.with(index, structuredClone(message));
      },
    };
    super({ ...init, state });
  }
}

/** The tests also run with `ai` 6, while the installed `@ai-sdk/react` always extends `ai` 7. */
export const Chat: typeof PlainChat = ReactChat.prototype instanceof AbstractChat ? ReactChat : PlainChat;

/** One request to the model. */
function modelCall(
  { prompt, abortSignal }: Parameters<MockLanguageModelV3["doStream"]>[0],
  output: ReadableStreamDefaultController<ModelPart>,
) {
  output.enqueue({ type: "text-start", id: "t" });
  const say = (delta: string) => output.enqueue({ type: "text-delta", id: "t", delta });
  const finish = (text: string, unified: "stop" | "tool-calls" = "stop") => {
    say(text);
    output.enqueue({ type: "text-end", id: "t" });
    output.enqueue({ type: "finish", finishReason: { unified, raw: unified }, usage });
    output.close();
  };
  const callTool = (toolName: keyof typeof tools) => {
    output.enqueue({ type: "tool-call", toolCallId: toolName, toolName, input: '{"city":"Oslo"}' });
    finish("Wait.", "tool-calls");
  };
  return { prompt: JSON.stringify(prompt), abortSignal, say, finish, callTool };
}

let node: Awaited<ReturnType<typeof startNodes>>;
const routes = new Map<string, (id: string, response: ServerResponse) => unknown>();
const server = createServer(async (request, response) => {
  const { room, id } = (await json(request)) as { room: string; id: string };
  await routes.get(room)?.(id, response);
});

export async function admin(method: string, path: string, body: unknown) {
  const headers = { "Roomkeeper-Admin": "1", "Content-Type": "application/json" };
  const response = await fetch(`http://127.0.0.1:${node.port + 2}/v1/${path}`, { method, headers, body: JSON.stringify(body) });
  expect(response.ok, await response.text()).toBe(true);
}

beforeAll(async () => {
  // An erasure first waits as long as the hold.
  node = await startNodes(1, { ROOMKEEPER_CLUSTER_SHARDS: "1", ROOMKEEPER_GATEWAY_HOLD: "3s" });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  await admin("PUT", "services/agent", { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`, apps: null });
  const [, source = ""] = /```ts\n(.*?)```/s.exec(readFileSync(new URL("../README.md", import.meta.url), "utf8")) ?? [];
  await admin("PUT", "apps/assistant", { entry: "app.ts", files: { "app.ts": source } });
  await admin("PUT", "apps/direct", { entry: "app.ts", files: { "app.ts": source.replace('"events"', "true") } });
  const picky = `import { app, refuse } from "roomkeeper:app";
    export default app({ on: { ask() {}, answer() {}, delta: ({ events }) => events[0]?.type === "data-forbidden" && refuse("no") } });`;
  await admin("PUT", "apps/picky", { entry: "app.ts", files: { "app.ts": picky } });
});

afterAll(async () => {
  server.close().closeAllConnections();
  await node.stop();
});

/** A new chat. `assistant` has the README's app and route, `worker` a worker, `direct` an app that calls the model, and `picky` a worker and an app. */
export function newChat(kind: "assistant" | "worker" | "direct" | "picky" | "plain") {
  const name = `${kind}:${crypto.randomUUID()}`;
  const calls: ReturnType<typeof modelCall>[] = [];
  const failures: unknown[] = [];
  let script: readonly UIMessageChunk[] | undefined;
  const model = new MockLanguageModelV3({
    doStream: async (options) => ({ stream: new ReadableStream({ start: (output) => calls.push(modelCall(options, output)) }) }),
  });

  function connect(user: string) {
    const client = createClient({ url: `http://127.0.0.1:${node.port}`, user, WebSocket });
    onTestFinished(() => client.close({ discard: true }));
    // Small pages, so that loading takes several.
    return { client, room: client.room(name, { page: 3 }) };
  }

  async function generate(chat: UIMessage[], abortSignal: AbortSignal) {
    const messages = await convertToModelMessages(chat, { ignoreIncompleteToolCalls: true });
    return streamText({ model, tools, messages, abortSignal, stopWhen: stepCountIs(5) });
  }

  async function work(room: Room) {
    const answer: Generate = async ({ messages, abortSignal }) => (await generate(messages, abortSignal)).toUIMessageStream();
    for await (const item of room.consume("assistant", { credit: 1_000 })) {
      if (item.kind !== "message" || item.ref !== undefined) continue;
      await respond(room, item.id, script ? () => streamOf(script!) : answer).catch((error) => failures.push(error));
    }
  }

  const bot = connect("bot").room;
  if (kind === "worker" || kind === "picky") void work(bot);
  routes.set(name, async (id, response) => {
    const closed = new AbortController();
    response.on("close", () => closed.abort());
    try {
      const { messages } = await loadRequest(bot, id);
      (await generate(messages, closed.signal)).pipeUIMessageStreamToResponse(response);
    } catch (error) {
      failures.push(error);
      response.writeHead(400).end();
    }
  });

  return {
    name,
    bot,
    connect,
    /** The model's calls that `nextCall` has not taken, and the errors of the route or the worker. */
    calls,
    failures,
    /** Opens the chat on a new device. */
    async open(init: ChatInit<UIMessage> = {}, user = "ann") {
      const device = connect(user);
      const transport = roomTransport(device.room, { worker: "bot" });
      const chat = new Chat({ ...init, transport, messages: await transport.loadMessages() });
      transport.attach(chat);
      return { ...device, transport, chat };
    },
    /** The room's log, as JSON. */
    async log() {
      const response = await fetch(`http://127.0.0.1:${node.port}/v1/rooms/${name}/messages?limit=1000`);
      expect(response.ok).toBe(true);
      return response.text();
    },
    /** Replaces the model with these chunks. The route sends `ending` after them. */
    answerWith(chunks: readonly UIMessageChunk[], ending = "") {
      script = chunks;
      routes.set(name, (_, response) => response.writeHead(200, { "Content-Type": "text/event-stream" }).end(eventsOf(chunks) + ending));
    },
    async nextCall() {
      await expect.poll(() => calls.length).toBeGreaterThan(0);
      return calls.shift()!;
    },
    /** Replaces the route with these chunks of a chat completion. */
    complete(...choices: unknown[]) {
      const body = eventsOf(choices.map((choice) => ({ choices: [choice] })));
      routes.set(name, (_, response) => response.writeHead(200, { "Content-Type": "text/event-stream" }).end(body));
    },
  };
}

export function eventsOf(events: readonly unknown[]): string {
  return events.map((event) => `data: ${JSON.stringify(event)}\n\n`).join("");
}

export function streamOf(chunks: readonly UIMessageChunk[]): ReadableStream<UIMessageChunk> {
  return new ReadableStream({
    start(controller) {
      for (const chunk of chunks) controller.enqueue(chunk);
      controller.close();
    },
  });
}

/** One line for each message. */
export function lines({ messages }: { messages: readonly UIMessage[] }): string[] {
  const show = (part: UIMessage["parts"][number]) => {
    if ("toolCallId" in part) return `[${part.type} ${Object.values(part.input ?? {})}: ${part.output ?? part.state}]`;
    if ("data" in part) return `[${(part.data as { reason: string }).reason}]`;
    return "text" in part ? part.text : "";
  };
  return messages.map(({ parts }) => parts.map(show).join(""));
}
