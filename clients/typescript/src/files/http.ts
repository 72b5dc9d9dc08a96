/** HTTP requests about a room's files. They go to the node of the connection, with its newest token. */
import type { Connection } from "../connection/connection.js";
import type { FileData } from "../platform/files.js";
import type { Fetch, HttpRequest, HttpResponse } from "../platform/http.js";
import { RoomkeeperError } from "../types/errors.js";
import { type Frame, ServerError, type Target } from "../wire/protocol.js";

/** Time limit until the response begins, and between its chunks. */
const ANSWER_MS = 60_000;
/** Replaces `ANSWER_MS` once the connection has found the node silent. A transfer that still advances continues. */
const SILENT_NODE_MS = 1_000;
/** A piece may be queued for a slow line to S3. Its response gets this long, while the connection lasts and no node freezes. */
const QUEUED_MS = 600_000;
const PROBE_MS = 30_000;

export interface Answer extends Pick<HttpResponse, "ok" | "status" | "headers"> {
  readonly body: FileData;
  /** Set if `body` is only the start. */
  readonly interruption: RoomkeeperError | undefined;
}

/** What the requests of one download have brought so far. */
export interface Received {
  blob: FileData;
  etag: string | null;
}

/** Returns any answer. Rejects with `client_offline` if there is none, or if it breaks off. */
export async function request(connection: Connection, target: Target, path: string, init: HttpRequest): Promise<Answer> {
  const answer = await exchange(connection, target, path, init);
  if (answer.interruption) throw answer.interruption;
  return answer;
}

/** Like `request`, but also returns an answer that breaks off. */
async function exchange(connection: Connection, { room, life }: Target, path: string, init: HttpRequest): Promise<Answer> {
  const { credentials } = connection;
  if (!credentials) throw interrupted();
  const { url, token, user, onSilence } = credentials;
  const query = String(new URLSearchParams({ ...(life !== undefined && { life }), ...(user !== undefined && { user }) }));
  const { fetch, files } = connection.platform;
  const { signal } = init;
  const headers = { ...init.headers, ...(token !== undefined && { Authorization: `Bearer ${token}` }) };
  const attempt = new AbortController();
  const abort = () => attempt.abort();
  const mayQueue = init.method === undefined || init.method === "PATCH";
  const sent = performance.now();
  let probes = 0;
  let isWaiting = true;
  const waitWhileAlive = async (): Promise<void> => {
    const isSameSocket = connection.credentials?.onSilence === onSilence;
    probes++;
    if (probes * PROBE_MS >= (mayQueue && isSameSocket ? QUEUED_MS : ANSWER_MS)) return abort();
    timer = setTimeout(waitWhileAlive, PROBE_MS);
    if ((await hasFrozenNode(fetch, url, performance.now() - sent)) && isWaiting) abort();
  };
  let timer = setTimeout(waitWhileAlive, PROBE_MS);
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
    const options = { ...init, headers, signal: attempt.signal, redirect: "error", cache: "no-store" } as const;
    const response = await fetch(`${url}/v1/rooms/${encodeURIComponent(room)}/${path}${query && `?${query}`}`, options);
    isWaiting = false;
    let interruption: RoomkeeperError | undefined;
    const advanced = () => abortIn(ANSWER_MS);
    advanced();
    const body = await files.receive(response, advanced, (cause) => {
      interruption = interrupted(cause);
    });
    return { ok: response.ok, status: response.status, headers: response.headers, body, interruption };
  } catch (cause) {
    throw interrupted(cause);
  } finally {
    clearTimeout(timer);
    onSilence.delete(hurry);
    signal?.removeEventListener("abort", abort);
  }
}

/** Whether a balancer may have sent a request of this age to a node that has frozen. The connection watches only its own node. */
async function hasFrozenNode(fetch: Fetch, url: string, waitedMs: number): Promise<boolean> {
  const options = { method: "HEAD", cache: "no-store", timeoutMs: PROBE_MS } as const;
  try {
    return (await fetch(`${url}/healthz?waited_ms=${Math.round(waitedMs)}`, options)).status === 409;
  } catch {
    // This proves nothing: slow transfers may occupy all of the browser's connections.
    return false;
  }
}

/** The error of an answer that is not `ok`. One without a node's JSON comes from a proxy. */
export async function refusalOf({ status, body }: Answer): Promise<RoomkeeperError> {
  const frame = (await body
    .arrayBuffer()
    .then((bytes) => JSON.parse(new TextDecoder().decode(new Uint8Array(bytes))))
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

/** Asks for the rest of a file, and adds what arrives to `received`. Resolves if the file is complete. */
export async function download(
  connection: Connection,
  target: Target,
  id: string,
  received: Received,
  signal: AbortSignal | undefined,
): Promise<void> {
  const { blob, etag } = received;
  const headers = blob.size > 0 ? { Range: `bytes=${blob.size}-`, ...(etag && { "If-Range": etag }) } : {};
  const answer = await exchange(connection, target, `files/${id}`, { headers, signal });
  const range = answer.headers.get("Content-Range");
  // The previous request broke off after the last byte.
  if (answer.status === 416 && range === `bytes */${blob.size}`) return;
  if (!answer.ok) throw answer.interruption ?? (await refusalOf(answer));
  const isRest = answer.status === 206;
  if (isRest && !range?.startsWith(`bytes ${blob.size}-`)) {
    throw new RoomkeeperError("client_protocol", "a request for a file was answered with the wrong range: check the proxy", false);
  }
  received.blob = isRest ? connection.platform.files.create([blob, answer.body], blob.type) : answer.body;
  received.etag = answer.headers.get("ETag");
  if (answer.interruption) throw answer.interruption;
  if (isRest && received.blob.size < Number(range?.split("/")[1])) throw interrupted();
}
