/** Words the notifications. Roomkeeper chooses the users, and `@roomkeeper/backend/push` keeps their devices and delivers. */
import type { IncomingMessage } from "node:http";
import { type Backend, type Notification, WebhookSecret } from "@roomkeeper/backend";
import { Push, type PushText } from "@roomkeeper/backend/push";
import { answerOf } from "@roomkeeper/client";
import { previewOf } from "@roomkeeper/ui/text";

import { BACKEND, BOT, conversationOf, type Entry, PREFIX } from "../app/model.ts";

/** Push services write to this address about problems. Put your own here. */
const CONTACT = "mailto:chat@example.com";
const VERBS = { mention: "mentioned you", reply: "replied", message: "wrote" };

export function render({ room, meta, user, reason, message }: Notification<Entry>): PushText | undefined {
  const conversation = conversationOf(room, user, meta);
  if (!conversation || user === BACKEND) return undefined;
  const sender = answerOf({ ...message, data: message.data }) ? BOT : message.from;
  const place = conversation.kind === "direct" ? "a direct message" : `#${conversation.title}`;
  return { title: `${sender} ${VERBS[reason]} in ${place}`, body: previewOf(message) };
}

export class Notifier {
  readonly push: Push<Entry>;
  readonly #backend: Backend;
  readonly #secret: WebhookSecret;

  static async start(backend: Backend, secret: string): Promise<Notifier> {
    const webPush = { contact: CONTACT, services: process.env["CHAT_PUSH_SERVICES"]?.split(",") };
    const onError = (error: Error) => console.error(error.message);
    return new Notifier(backend, new WebhookSecret(secret), await Push.start({ backend, render, webPush, badgePrefix: PREFIX, onError }));
  }

  private constructor(backend: Backend, secret: WebhookSecret, push: Push<Entry>) {
    this.push = push;
    this.#backend = backend;
    this.#secret = secret;
  }

  /** Takes a request of the notifying webhook. */
  async receive(request: IncomingMessage): Promise<void> {
    const event = await this.#secret.verify<Entry>(request);
    await this.push.enqueue(event);
    // The demo also prints each notification. Other people's text must not control the terminal.
    for (const notification of await this.#backend.notificationsOf(event)) {
      const text = render(notification);
      if (text) console.log(`Notifying ${notification.user}: ${text.title}: ${text.body}`.replace(/[\p{Cc}\p{Bidi_Control}]/gu, " "));
    }
  }
}
