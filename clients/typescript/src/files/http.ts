/** HTTP requests about a room's files. They go to the node of the connection, with its newest token. */
import type { Connection } from "../connection.js";
import { RoomkeeperError } from "../errors.js";
import { type Frame, ServerError, type Target } from "../wire.js";

/** Time limit until the response begins, and between its chunks. */
const ANSWER_MS = 60_000;
/** The same once the connection has found the node silent. A transfer that still advances continues. */
const SILENT_NODE_MS = 1_000;

export interface FileRequest extends Omit<RequestInit, "headers" | "signal"> {
  readonly headers?: Record<string, string>;
  readonly signal?: AbortSignal | undefined;
}

export interface Answer {
  readonly ok: boolean;
  readonly status: number;
  readonly headers: Headers;
  readonly body: Blob;
}

/** Returns any answer. Rejects with `client_offline` if there is none, or if it breaks off. */
export async function request(connection: Connection, { room, life }: Target, path: string, init: FileRequest): Promise<Answer> {
  const { credentials } = connection;
  if (!credentials) throw interrupted();
  const { url, token, user, onSilence } = credentials;
  const query = String(new URLSearchParams({ ...(life !== undefined && { life }), ...(user !== undefined && { user }) }));
  const { signal, ...rest } = init;
  const headers = { ...init.headers, ...(token !== undefined && { Authorization: `Bearer ${token}` }) };
  const attempt = new AbortController();
  const abort = () => attempt.abort();
  let timer = setTimeout(abort, ANSWER_MS);
  const abortIn = (ms: number) => {
    clearTimeout(timer);
    timer = setTimeout(abort, ms);
  };
  const hurry = () => abortIn(SILENT_NODE_MS);
  onSilence.add(hurry);
  signal?.addEventListener("abort", abort);
  if (signal?.aborted) abort();
  try {
    // A redirect would pass the token to another host, and the browser's cache would keep a file after its redaction.
    const options = { ...rest, headers, signal: attempt.signal, redirect: "error", cache: "no-store" } as const;
    const response = await fetch(`${url}/v1/rooms/${encodeURIComponent(room)}/${path}${query && `?${query}`}`, options);
    const body = await readBody(response, () => abortIn(ANSWER_MS));
    return { ok: response.ok, status: response.status, headers: response.headers, body };
  } catch (cause) {
    throw interrupted(cause);
  } finally {
    clearTimeout(timer);
    onSilence.delete(hurry);
    signal?.removeEventListener("abort", abort);
  }
}

/** Calls `advanced` at the start and for each chunk. */
function readBody(response: Response, advanced: () => void): Promise<Blob> {
  advanced();
  if (!response.body) return response.blob();
  const transform = (chunk: Uint8Array, stream: TransformStreamDefaultController<Uint8Array>): void => {
    advanced();
    stream.enqueue(chunk);
  };
  return new Response(response.body.pipeThrough(new TransformStream({ transform })), { headers: response.headers }).blob();
}

/** The error of an answer that is not `ok`. One without a node's JSON comes from a proxy. */
export async function refusalOf({ status, body }: Answer): Promise<RoomkeeperError> {
  const frame = (await body
    .text()
    .then(JSON.parse)
    .catch(() => undefined)) as Frame | undefined;
  // The connection renews an expired token, or signs the user out.
  if (typeof frame?.error?.code === "string") return new ServerError({ ...frame.error, ...(status === 401 && { retry: true }) });
  const isPassing = status >= 500 || status === 408 || status === 429;
  const code = isPassing ? "unavailable" : status === 413 ? "too_large" : "client_protocol";
  return new RoomkeeperError(code, `a request for a file was answered with status ${status}: check the proxy`, isPassing);
}

function interrupted(cause?: unknown): RoomkeeperError {
  return new RoomkeeperError("client_offline", "the transfer of a file was interrupted", true, { cause });
}

export async function download(connection: Connection, target: Target, id: string, signal: AbortSignal | undefined): Promise<Blob> {
  const answer = await request(connection, target, `files/${id}`, { signal });
  if (!answer.ok) throw await refusalOf(answer);
  return answer.body;
}
