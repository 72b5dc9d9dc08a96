/** A stand-in for an OpenAI-compatible chat server, so that the demo needs no account and no model. */
import type { ServerResponse } from "node:http";
import { setTimeout } from "node:timers/promises";

const ANSWER =
  "I am a stand-in, not a language model, so this is my answer to every question. " +
  "Each word is stored in the room as it arrives: reload the page or open another window, and the answer continues there. " +
  "To connect a real model, set CHAT_BOT_URL to any OpenAI-compatible address.";

/** Streams the answer word by word, as server-sent events. */
export async function streamAnswer(response: ServerResponse): Promise<void> {
  response.writeHead(200, { "Content-Type": "text/event-stream" });
  for (const content of ANSWER.split(/(?= )/)) {
    if (response.destroyed) return;
    response.write(`data: ${JSON.stringify({ choices: [{ delta: { content } }] })}\n\n`);
    await setTimeout(100);
  }
  response.end("data: [DONE]\n\n");
}
