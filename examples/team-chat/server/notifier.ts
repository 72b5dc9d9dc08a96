/** Receives the notifying webhook. Roomkeeper has already chosen the users, by what they have read, their level and their mute. */
import type { IncomingMessage } from "node:http";
import { type Notification, notificationsOf, WebhookSecret } from "@roomkeeper/backend";
import { answerOf } from "@roomkeeper/client";
import { previewOf } from "@roomkeeper/ui/text";

import { BACKEND, BOT, conversationOf, type Entry, type Notice } from "../app/model.ts";
import type { WebPush } from "./push.ts";

const HANDLED_MAX = 10_000;
const VERBS = { mention: "mentioned you", reply: "replied", message: "wrote" };

function noticeOf({ room, tag, meta, user, reason, message, replaces }: Notification<Entry>): Notice | undefined {
  const conversation = conversationOf(room, user, meta);
  if (!conversation) return undefined;
  const { id, from, ref, data } = message;
  const answer = answerOf({ ...message, data });
  const place = conversation.kind === "direct" ? "a direct message" : `#${conversation.title}`;
  return {
    title: `${answer ? BOT : from} ${VERBS[reason]} in ${place}`,
    body: previewOf(message),
    tag,
    url: `/?user=${user}#${room}?${new URLSearchParams({ ...(ref && { thread: ref }), message: id })}`,
    ...(replaces !== undefined && { isSilent: true }),
  };
}

export class Notifier {
  readonly #secret: WebhookSecret;
  readonly #push: WebPush;
  /** The latest notifications, because a request can arrive twice. */
  readonly #handled = new Set<string>();

  constructor(secret: string, push: WebPush) {
    this.#secret = new WebhookSecret(secret);
    this.#push = push;
  }

  async receive(request: IncomingMessage): Promise<void> {
    const event = await this.#secret.verify<Entry>(request);
    // `room.cleared` is not forwarded: Safari ends a subscription whose pushes show nothing.
    await Promise.all(notificationsOf(event).map((notification) => this.#notify(notification)));
  }

  async #notify(notification: Notification<Entry>): Promise<void> {
    const { user, room, life, offset, replaces } = notification;
    const key = `${user} ${room} ${life} ${offset} ${replaces}`;
    const notice = noticeOf(notification);
    if (!notice || user === BACKEND || this.#handled.has(key)) return;
    this.#handled.add(key);
    if (this.#handled.size > HANDLED_MAX) this.#handled.delete(this.#handled.values().next().value!);
    // Other people's text must not control the terminal.
    console.log(`Notifying ${user}: ${notice.title}: ${notice.body}`.replace(/[\p{Cc}\p{Bidi_Control}]/gu, " "));
    await this.#push.send(user, notice);
  }
}
