/** Asks the backend for the text of a notification. */
import type { WebhookSecret } from "../hooks.js";
import { readAtMost } from "../input.js";
import { RENDER_MS } from "../push/delivery.js";
import type { PushText } from "../push/types.js";
import type { Notification } from "../types.js";

const REPLY_BYTES_MAX = 64 << 10;

/** Returns `undefined` if the backend wants nothing sent. Errors repeat neither the URL nor the reply, because they are logged. */
export async function fetchText(url: URL, secret: WebhookSecret, notification: Notification): Promise<PushText | undefined> {
  const body = JSON.stringify({ type: "push.render", timestamp: new Date().toISOString(), data: notification });
  const response = await fetch(url, {
    method: "POST",
    headers: { "Content-Type": "application/json", ...secret.sign(body) },
    body,
    // A redirect would take the message's text to a host that nobody has configured.
    redirect: "manual",
    signal: AbortSignal.timeout(RENDER_MS),
  }).catch((error: Error) => {
    throw new Error(`renderUrl does not answer: ${error.cause ?? error.message}`, { cause: error });
  });
  const reply = response.body ? await readAtMost(response.body, REPLY_BYTES_MAX) : Buffer.alloc(0);
  if (response.status === 204) return undefined;
  if (response.status !== 200) throw new Error(`renderUrl answered with the status ${response.status}; expected 200 or 204`);
  const text = reply && parseText(reply.toString());
  if (!text) throw new Error('renderUrl: expected a reply such as {"title": "Ann", "body": "Lunch?"}, of at most 64 KiB');
  return text;
}

function parseText(json: string): PushText | undefined {
  try {
    const { title, body } = Object(JSON.parse(json));
    return typeof title === "string" && typeof body === "string" ? { title, body } : undefined;
  } catch {
    return undefined;
  }
}
