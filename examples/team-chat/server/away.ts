/** Receives the rooms' messages from a webhook, and notifies the members who are away. */
import type { IncomingMessage } from "node:http";
import { Webhook } from "standardwebhooks";

import { BACKEND, conversationOf, type Entry, GENERAL, mentions } from "../app/model.ts";
import { readBody } from "./body.ts";
import { type Cluster, HttpError } from "./cluster.ts";

interface Batch {
  room: string;
  life: string;
  items: { offset: number; from: string; data?: Entry }[];
}

/** Stands in for a push service or an email. Other people's text must not control the terminal. */
function notify(user: string, room: string, from: string, text: string): void {
  const conversation = conversationOf(room, user);
  const place = conversation?.kind === "direct" ? "a direct message" : `#${conversation?.title}`;
  const line = `Would notify ${user}: ${from}${mentions(text, user) ? " mentioned you" : ""} in ${place}: ${[...text].slice(0, 80).join("")}`;
  console.log(line.replace(/[\p{Cc}\p{Bidi_Control}]/gu, " "));
}

export class AwayNotifier {
  readonly #cluster: Cluster;
  readonly #webhook: Webhook;
  /** The last offset handled, by room, because a batch can arrive twice. A real backend keeps this in its database. */
  readonly #handled = new Map<string, number>();

  constructor(cluster: Cluster, secret: string) {
    this.#cluster = cluster;
    this.#webhook = new Webhook(secret);
  }

  /** If this throws, Roomkeeper sends the batch again. */
  async receive(request: IncomingMessage): Promise<void> {
    const { room, life, items } = await this.#verify(request);
    if (!items.some(({ data }) => data?.type === "say")) return;
    const [grants, present] = await Promise.all([
      this.#cluster.list<{ user: string; since: number }>(`/v1/rooms/${room}/grants`, "grants"),
      this.#listOnline(),
    ]);
    const away = grants.filter(({ user }) => user !== BACKEND && !present.some((member) => member.user === user));
    const key = `${room} ${life}`;
    for (const { offset, from, data } of items) {
      if (data?.type !== "say" || offset <= (this.#handled.get(key) ?? 0)) continue;
      for (const { user, since } of away) if (user !== from && since <= offset) notify(user, room, from, data.text);
      this.#handled.set(key, offset);
    }
  }

  /** An open page is present in #general, and its inbox shows the messages of all other rooms. */
  async #listOnline(): Promise<{ user: string }[]> {
    try {
      return await this.#cluster.list(`/v1/rooms/${GENERAL}/presence`, "members");
    } catch (error) {
      const isDeleted = error instanceof HttpError && error.status === 404;
      if (isDeleted) return [];
      throw error;
    }
  }

  async #verify(request: IncomingMessage): Promise<Batch> {
    const body = await readBody(request);
    try {
      return (this.#webhook.verify(body, request.headers as Record<string, string>) as { data: Batch }).data;
    } catch (error) {
      throw new HttpError(401, `The webhook's signature is invalid: ${(error as Error).message}`);
    }
  }
}
