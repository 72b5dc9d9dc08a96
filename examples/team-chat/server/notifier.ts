/** Receives the notifying webhook. Roomkeeper has already chosen the users, by what they have read, their level and their mute. */
import type { IncomingMessage } from "node:http";
import { answerOf, type Json, type MessageFile } from "@roomkeeper/client";
import { Webhook } from "standardwebhooks";

import { BACKEND, BOT, conversationOf, type Entry, type Notice } from "../app/model.ts";
import { describeFiles } from "../web/files.ts";
import { plainText } from "../web/markdown.ts";
import { readBody } from "./body.ts";
import { HttpError } from "./cluster.ts";
import type { WebPush } from "./push.ts";

/** A push has at most 4 kB. */
const PREVIEW_MAX = 200;
const HANDLED_MAX = 10_000;
const VERBS = { mention: "mentioned you", reply: "replied", message: "wrote" };

interface Recipient {
  user: string;
  reason: keyof typeof VERBS;
  /** The only message that this user may be shown. */
  offset: number;
}

/** The data of the event `room.unread`. */
interface Unread {
  room: string;
  life: string;
  tag: string;
  meta?: Record<string, Json>;
  messages?: {
    offset: number;
    id: string;
    from: string;
    via?: string;
    ref?: string;
    data?: Entry;
    files?: MessageFile[];
    parts?: Json[];
  }[];
  users: Recipient[];
}

function noticeOf({ room, tag, meta, messages }: Unread, { user, reason, offset }: Recipient): Notice | undefined {
  const conversation = conversationOf(room, user, meta);
  const message = messages?.find((message) => message.offset === offset);
  if (!conversation || !message) return undefined;
  const { id, from, ref, data, files } = message;
  const answer = answerOf({ ...message, data });
  const text = answer?.text ?? (data?.type === "say" ? data.text : "");
  const place = conversation.kind === "direct" ? "a direct message" : `#${conversation.title}`;
  return {
    title: `${answer ? BOT : from} ${VERBS[reason]} in ${place}`,
    body: `${[...plainText(text)].slice(0, PREVIEW_MAX).join("")} ${describeFiles(files)}`.trim(),
    tag,
    url: `/?user=${user}#${room}?${new URLSearchParams({ ...(ref && { thread: ref }), message: id })}`,
  };
}

export class Notifier {
  readonly #webhook: Webhook;
  readonly #push: WebPush;
  /** The latest notifications, because a request can arrive twice. */
  readonly #handled = new Set<string>();

  constructor(secret: string, push: WebPush) {
    this.#webhook = new Webhook(secret);
    this.#push = push;
  }

  async receive(request: IncomingMessage): Promise<void> {
    const { type, data } = await this.#verify(request);
    // `room.cleared` is not forwarded: Safari ends a subscription whose pushes show nothing.
    if (type === "room.unread") await Promise.all(data.users.map((recipient) => this.#notify(data, recipient)));
  }

  async #notify(unread: Unread, recipient: Recipient): Promise<void> {
    const { user, offset } = recipient;
    const key = `${user} ${unread.room} ${unread.life} ${offset}`;
    const notice = noticeOf(unread, recipient);
    if (!notice || user === BACKEND || this.#handled.has(key)) return;
    this.#handled.add(key);
    if (this.#handled.size > HANDLED_MAX) this.#handled.delete(this.#handled.values().next().value!);
    // Other people's text must not control the terminal.
    console.log(`Notifying ${user}: ${notice.title}: ${notice.body}`.replace(/[\p{Cc}\p{Bidi_Control}]/gu, " "));
    await this.#push.send(user, notice);
  }

  async #verify(request: IncomingMessage): Promise<{ type: string; data: Unread }> {
    const body = await readBody(request);
    try {
      return this.#webhook.verify(body, request.headers as Record<string, string>) as { type: string; data: Unread };
    } catch (error) {
      throw new HttpError(401, `The webhook's signature is invalid: ${(error as Error).message}`);
    }
  }
}
