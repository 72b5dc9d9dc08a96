/** One request to one node. It uses `node:http` because `fetch` neither takes an authority nor tells whether a request was sent. */
import { type ClientRequest, request as http, type IncomingMessage } from "node:http";
import { request as https, type RequestOptions } from "node:https";
import { setImmediate as yieldToReads } from "node:timers/promises";
import { TLSSocket } from "node:tls";

import { RefusedError } from "./errors.js";
import { readAtMost } from "./input.js";
import type { ErrorDetails } from "./types.js";

const CONNECT_MS = 3000;
const PIECE_BYTES = 64 << 10;
/** Far above a node's usual replies, because operators can raise `max_message`. */
const REPLY_BYTES_MAX = 64 << 20;

export type Outcome =
  | { kind: "answered"; reply: object }
  | { kind: "refused"; error: RefusedError }
  /** Only an `unknown` attempt may have reached the node. */
  | { kind: "unsent" | "untrusted" | "unknown"; reason: string };

/** Rejects only if the arguments are invalid. */
export async function attempt(url: URL, options: RequestOptions, body: Buffer | undefined, timeoutMs: number): Promise<Outcome> {
  const isTls = url.protocol === "https:";
  const request = (isTls ? https : http)(url, options);
  const connectTimer = setTimeout(() => request.destroy(new Error(`no connection within ${CONNECT_MS} ms`)), CONNECT_MS);
  const answerTimer = setTimeout(() => request.destroy(new Error(`no answer within ${Math.round(timeoutMs)} ms`)), timeoutMs);
  let isConnected = false;
  const onConnect = (): void => {
    isConnected = true;
    clearTimeout(connectTimer);
  };
  request.once("socket", (socket) => {
    if (socket.connecting) socket.once(isTls ? "secureConnect" : "connect", onConnect);
    else onConnect();
  });
  try {
    const response = new Promise<IncomingMessage>((resolve, reject) => request.on("response", resolve).on("error", reject));
    void sendBody(request, body);
    return await readOutcome(await response);
  } catch (error) {
    const { message, code } = error as NodeJS.ErrnoException;
    const reason = message || String(code);
    // A node runs no command before it has the whole body.
    if (isConnected && request.writableEnded) return { kind: "unknown", reason };
    const isUntrusted = request.socket instanceof TLSSocket && request.socket.authorizationError;
    return { kind: isUntrusted ? "untrusted" : "unsent", reason };
  } finally {
    clearTimeout(connectTimer);
    clearTimeout(answerTimer);
    if (!request.writableEnded) request.destroy();
  }
}

/** A node refuses an oversized body early, and hangs up. One long write would fail before that answer is read. Never rejects. */
async function sendBody(request: ClientRequest, body: Buffer | undefined): Promise<void> {
  let rest = body;
  while (rest && rest.length > PIECE_BYTES) {
    const piece = rest.subarray(0, PIECE_BYTES);
    rest = rest.subarray(PIECE_BYTES);
    const error = await new Promise((resolve) => request.write(piece, resolve));
    await yieldToReads();
    if (error || request.destroyed) return;
  }
  request.end(rest);
}

async function readOutcome(response: IncomingMessage): Promise<Outcome> {
  const status = response.statusCode!;
  const body = await readAtMost(response, REPLY_BYTES_MAX);
  if (!body) return { kind: "unknown", reason: "the reply exceeds 64 MiB" };
  const reply = response.headers["content-type"]?.startsWith("application/json") ? JSON.parse(body.toString()) : undefined;
  if (status < 300) {
    return reply && typeof reply === "object" ? { kind: "answered", reply } : { kind: "unknown", reason: "the reply is not a JSON object" };
  }
  const details: ErrorDetails = typeof reply?.error?.retry === "boolean" ? reply.error : detailsOfStatus(status);
  if (details.retry && details.code !== "rate_limited") return { kind: "unknown", reason: `${details.code}: ${details.message}` };
  return { kind: "refused", error: new RefusedError(status, details) };
}

function detailsOfStatus(status: number): ErrorDetails {
  const message = `status ${status} from a proxy, or from a server that is not a node`;
  if (status === 429) return { code: "rate_limited", message, retry_after_ms: 1000 };
  return { code: `http_${status}`, message, retry: status >= 500 || status === 408 || status === 499 };
}
