/** The requests of webhooks and checks, which nodes sign as Standard Webhooks specifies. */
import { randomUUID } from "node:crypto";
import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import { isArrayBuffer, isUint8Array } from "node:util/types";
import { Webhook, WebhookVerificationError } from "standardwebhooks";

import { parseSecretFile, readAtMost } from "./input.js";
import type { CheckReply, CheckRequest, Json, Notification, WebhookEvent } from "./types.js";

/** A request has about 1 MiB at most, unless an operator raises `max_frame`. */
const BODY_BYTES_MAX = 16 << 20;
const SECRET = /^whsec_[A-Za-z0-9+/]{32,}={0,2}$/;

/** A framework's own request, such as Fastify's, has only the headers, and needs a raw body beside it. */
type AnyRequest = Request | IncomingMessage | { headers: IncomingHttpHeaders };
type RawBody = string | Uint8Array | ArrayBuffer;

/** A request does not come from the cluster, or is too old. Answer it with the status 400. */
export class WebhookError extends Error {
  override readonly name = "WebhookError";
}

/** The `whsec_` secret of a webhook or a check. Of several secrets, in a list or on separate lines, any one may match. */
export class WebhookSecret {
  readonly #verifiers: Webhook[];

  constructor(secret: string | readonly string[]) {
    const secrets = [secret].flat().join("\n").trim().split(/\s+/);
    if (!secrets.every((each) => SECRET.test(each))) {
      throw new TypeError(
        "expected the secret that `roomkeeper webhook add` or `check add` printed: whsec_ and at least 24 bytes in base64",
      );
    }
    this.#verifiers = secrets.map((each) => new Webhook(each));
  }

  static fromFile(path: string | URL): WebhookSecret {
    return parseSecretFile(path, (text) => new WebhookSecret(text));
  }

  /** Returns a webhook's event, or throws a `WebhookError`. Pass `rawBody` if your framework has already read the request. */
  async verify<Data = Json>(request: AnyRequest, rawBody?: RawBody): Promise<WebhookEvent<Data>> {
    const content = await this.#open(request, rawBody);
    if (!("type" in content)) throw new WebhookError("this is no webhook's request; for a check, call verifyCheck");
    return content as WebhookEvent<Data>;
  }

  /** Like `verify`, for the request of a check. */
  async verifyCheck(request: AnyRequest, rawBody?: RawBody): Promise<CheckRequest> {
    const content = await this.#open(request, rawBody);
    if (!("messages" in content)) throw new WebhookError("this is no check's request; for a webhook, call verify");
    return content as CheckRequest;
  }

  /** Returns the headers that sign a request with this body, with each of the secrets. */
  sign(body: string): Record<string, string> {
    const id = `msg_${randomUUID()}`;
    const time = new Date();
    return {
      "webhook-id": id,
      "webhook-timestamp": String(Math.floor(time.getTime() / 1000)),
      "webhook-signature": this.#verifiers.map((each) => each.sign(id, time, body)).join(" "),
    };
  }

  async #open(request: AnyRequest, rawBody: RawBody | undefined): Promise<object> {
    const headers = "bodyUsed" in request ? Object.fromEntries(request.headers) : (request.headers as Record<string, string>);
    if (!headers["webhook-signature"]) throw new WebhookError("the request is not signed");
    const body = checkRawBody(rawBody ?? (await readBody(request)));
    let reason = "";
    for (const verifier of this.#verifiers) {
      try {
        return Object(verifier.verify(body, headers));
      } catch (error) {
        if (!(error instanceof WebhookVerificationError)) throw error;
        reason = error.message;
      }
    }
    throw new WebhookError(`${reason}: check the secret and this machine's clock, and pass the body unchanged`);
  }
}

function checkRawBody(body: RawBody): string | Uint8Array {
  if (typeof body === "string" || isUint8Array(body)) return body;
  if (isArrayBuffer(body)) return Buffer.from(body);
  throw new TypeError("rawBody: expected a string or bytes, not parsed JSON; turn off your framework's JSON parser for this route");
}

function unreadStreamOf(request: AnyRequest): AsyncIterable<Uint8Array> | null {
  if ("bodyUsed" in request && !request.bodyUsed) return request.body;
  if (Symbol.asyncIterator in request && !request.readableDidRead) return request;
  throw new TypeError("the request has already been read: pass its raw body as the second argument");
}

async function readBody(request: AnyRequest): Promise<string | Uint8Array> {
  const stream = unreadStreamOf(request);
  const body = stream ? await readAtMost(stream, BODY_BYTES_MAX) : "";
  if (body === undefined) throw new WebhookError("the body exceeds 16 MiB");
  return body;
}

/** Pairs each user of a `room.unread` with the only message that they may be shown. Other events have no notifications. */
export function notificationsOf<Data>(event: WebhookEvent<Data>): Notification<Data>[] {
  if (event.type !== "room.unread") return [];
  const { users, messages, ...room } = event.data;
  return users.flatMap((recipient) => {
    const message = messages.find(({ offset }) => offset === recipient.offset);
    return message ? [{ ...room, ...recipient, message }] : [];
  });
}

/**
 * Returns the body of the reply. Pass one reason for each message: the text that its sender will see, or `null` to accept it.
 * It throws rather than return a malformed reply, so that the mistake appears in your own log.
 */
export function answerCheck(check: CheckRequest, reasons: readonly (string | null)[]): CheckReply {
  if (!Array.isArray(reasons) || reasons.length !== check.messages.length) {
    throw new TypeError(`reasons: expected one for each of the ${check.messages.length} messages`);
  }
  if (!reasons.every((reason) => reason === null || (typeof reason === "string" && reason !== ""))) {
    throw new TypeError("reasons: expected a text to refuse a message, or null to accept it");
  }
  return { results: reasons.map((reason) => (reason === null ? { ok: true } : { refuse: reason })) };
}
