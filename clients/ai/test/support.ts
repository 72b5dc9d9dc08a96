/** A node, and a model whose output the test writes. */
import { readFileSync } from "node:fs";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { Chat } from "@ai-sdk/react";
import { createClient, type Room } from "@roomkeeper/client";
import { type ChatInit, convertToModelMessages, jsonSchema, stepCountIs, streamText, tool, type UIMessage } from "ai";
import { MockLanguageModelV3 } from "ai/test";
import { afterAll, beforeAll, expect, onTestFinished } from "vitest";
import { WebSocket } from "ws";
import { startNodes } from "../../typescript/test/support/cluster.js";
import { loadRequest, respond, roomTransport } from "../src/index.js";

type ModelPart = Awaited<ReturnType<MockLanguageModelV3["doStream"]>>["stream"] extends ReadableStream<infer Part> ? Part : never;

const inputSchema = jsonSchema<{ city: string }>({ type: "object" });
const tools = {
  weather: tool({ inputSchema, execute: ({ city }) => `rain in ${city}` }),
  book: tool({ inputSchema, needsApproval: true, execute: () => "booked" }),
  locate: tool({ inputSchema, outputSchema: jsonSchema<string>({ type: "string" }) }),
};
const usage = { inputTokens: { total: 1, noCache: 1, cacheRead: 0, cacheWrite: 0 }, outputTokens: { total: 1, text: 1, reasoning: 0 } };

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

async function admin(method: string, path: string, body: unknown) {
  const headers = { "Roomkeeper-Admin": "1", "Content-Type": "application/json" };
  const response = await fetch(`http://127.0.0.1:${node.port + 2}/v1/${path}`, { method, headers, body: JSON.stringify(body) });
  expect(response.ok, await response.text()).toBe(true);
}

beforeAll(async () => {
  node = await startNodes(1, { ROOMKEEPER_CLUSTER_SHARDS: "1" });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  await admin("PUT", "services/agent", { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/` });
  const [, source = ""] = /```ts\n(.*?)```/s.exec(readFileSync(new URL("../README.md", import.meta.url), "utf8")) ?? [];
  await admin("PUT", "apps/assistant", { entry: "app.ts", files: { "app.ts": source } });
  await admin("PUT", "apps/direct", { entry: "app.ts", files: { "app.ts": source.replace('"events"', "true") } });
});

afterAll(async () => {
  server.close().closeAllConnections();
  await node.stop();
});

/** A new chat. `assistant` has the README's app and route, `worker` a worker, and `direct` an app that calls the model. */
export function newChat(kind: "assistant" | "worker" | "direct" | "plain") {
  const name = `${kind}:${crypto.randomUUID()}`;
  const calls: ReturnType<typeof modelCall>[] = [];
  const model = new MockLanguageModelV3({
    doStream: async (options) => ({ stream: new ReadableStream({ start: (output) => calls.push(modelCall(options, output)) }) }),
  });

  function connect(user: string) {
    const client = createClient({ url: `http://127.0.0.1:${node.port}`, user, WebSocket });
    onTestFinished(() => client.close());
    // Small pages, so that loading takes several.
    return { client, room: client.room(name, { page: 3 }) };
  }

  async function generate(chat: UIMessage[], abortSignal: AbortSignal) {
    const messages = await convertToModelMessages(chat, { ignoreIncompleteToolCalls: true });
    return streamText({ model, tools, messages, abortSignal, stopWhen: stepCountIs(5) });
  }

  async function work(room: Room) {
    for await (const item of room.consume("assistant", { credit: 1_000 })) {
      if (item.kind !== "message" || item.ref !== undefined) continue;
      await respond(room, item.id, async ({ messages, abortSignal }) => (await generate(messages, abortSignal)).toUIMessageStream());
    }
  }

  const bot = connect("bot").room;
  if (kind === "worker") void work(bot);
  routes.set(name, async (id, response) => {
    const closed = new AbortController();
    response.on("close", () => closed.abort());
    const { client, room } = connect("bot");
    const { messages } = await loadRequest(room, id).finally(client.close);
    (await generate(messages, closed.signal)).pipeUIMessageStreamToResponse(response);
  });

  return {
    bot,
    connect,
    /** Opens the chat on a new device. */
    async open(init: ChatInit<UIMessage> = {}) {
      const device = connect("ann");
      const transport = roomTransport(device.room, { worker: "bot" });
      return { ...device, transport, chat: new Chat({ ...init, transport, messages: await transport.loadMessages() }) };
    },
    async nextCall() {
      await expect.poll(() => calls.length).toBeGreaterThan(0);
      return calls.shift()!;
    },
    /** Replaces the route with these chunks of a chat completion. */
    complete(...choices: unknown[]) {
      const body = choices.map((choice) => `data: ${JSON.stringify({ choices: [choice] })}\n\n`).join("");
      routes.set(name, (_, response) => response.writeHead(200, { "Content-Type": "text/event-stream" }).end(body));
    },
  };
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
