/** A stand-in for an OpenAI-compatible chat server, so that the demo needs no account and no model. */
import type { IncomingMessage, ServerResponse } from "node:http";
import { setTimeout } from "node:timers/promises";

import { HttpError, readBody } from "./http.ts";

const ABOUT =
  "I am a stand-in, not a language model. Each word is stored in the room as it arrives: " +
  "reload the page or open another window, and the answer continues there.";

interface Reply {
  deltas: object[];
  finishReason: "stop" | "tool_calls";
}

const wordByWord = (text: string): Reply => ({ deltas: text.split(/(?= )/).map((content) => ({ content })), finishReason: "stop" });

/** Calls the tool if a question has a date, and reports the tool's result. */
function replyTo({ role, content }: { role: string; content: string }): Reply {
  if (role === "tool") {
    const { days, error } = JSON.parse(content);
    const result = error ? `My tool failed: ${error}.` : `That date is ${new Intl.RelativeTimeFormat("en").format(days, "day")}.`;
    return wordByWord(`${result} ${ABOUT}`);
  }
  const [date] = content.match(/\d{4}-\d\d-\d\d/) ?? [];
  if (!date) return wordByWord(`${ABOUT} Ask me about a date such as 2030-01-01, and I use my tool.`);
  const call = { index: 0, id: "call-1", type: "function", function: { name: "days_until", arguments: JSON.stringify({ date }) } };
  return { deltas: [{ tool_calls: [call] }], finishReason: "tool_calls" };
}

/** Streams the reply to the request's last message, as server-sent events. */
export async function streamAnswer(request: IncomingMessage, response: ServerResponse): Promise<void> {
  const body = await readBody(request);
  let reply: Reply;
  try {
    reply = replyTo(JSON.parse(body.toString()).messages.at(-1));
  } catch (error) {
    throw new HttpError(400, `The body is not a chat completion request: ${(error as Error).message}`);
  }
  const write = (choice: object) => response.write(`data: ${JSON.stringify({ choices: [{ index: 0, ...choice }] })}\n\n`);
  response.writeHead(200, { "Content-Type": "text/event-stream" });
  for (const delta of reply.deltas) {
    if (response.destroyed) return;
    write({ delta });
    await setTimeout(100);
  }
  write({ delta: {}, finish_reason: reply.finishReason });
  response.end("data: [DONE]\n\n");
}
