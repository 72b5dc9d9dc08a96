/** A backend that receives a notifying webhook, and has outages. */
import type { Current } from "../../../clients/typescript/src/wire/protocol.js";
import type { Notification } from "../rules/notifications.js";
import { textsIn } from "../text.js";
import { type Answer, Backend } from "./backend.js";

export const DELAY_MS = 1_000;

interface Named {
  user: string;
  offset: number;
}

interface Unread {
  life: string;
  meta?: { title: string };
  messages: Current[];
  users: (Named & Pick<Notification, "reason" | "unread" | "mentions"> & { replaces?: number; valid_from?: number })[];
}

type Request = { type: "room.unread"; data: Unread } | { type: "room.cleared"; data: { life: string; users: Named[] } };

/** One user's part of a request. */
export interface Push extends Named {
  life: string;
  /** The id of the message at the offset, unless no request had that message. */
  id: string | undefined;
  /** Missing in `room.cleared`. */
  shown?: Omit<Notification, "message" | "ended">;
  validFromMs?: number | undefined;
}

export class Notifier extends Backend<Request> {
  /** From the accepted requests, until they are compared with the model. */
  readonly pushes: Push[] = [];
  /** While set, it refuses every `room.unread`. The checks of this step end the outage. */
  outageEnd: number | undefined;
  /** How many requests with `replaces` it has refused. The node does not repeat those. */
  lostReplacements = 0;
  /** The lives for which it has refused a request since the last outage. */
  #refusedLives: Set<string> | undefined;
  /** By life and offset. */
  readonly #ids = new Map<string, string>();

  /** Each life's next request is still refused, because the node may have prepared it during the outage. */
  endOutage(): void {
    this.outageEnd = undefined;
    this.#refusedLives = new Set();
  }

  protected answer({ type, data }: Request): Answer {
    if (type === "room.unread") return this.#answerUnread(data);
    const { life, users } = data;
    for (const { user, offset } of users) this.pushes.push({ life, user, offset, id: this.#ids.get(`${life}/${offset}`) });
    return { status: 204 };
  }

  #answerUnread({ life, meta, messages, users }: Unread): Answer {
    for (const { offset, id } of messages) this.#ids.set(`${life}/${offset}`, id);
    if (this.outageEnd !== undefined || this.#refusedLives?.has(life) === false) {
      this.#refusedLives?.add(life);
      if (users.some(({ replaces }) => replaces !== undefined)) this.lostReplacements++;
      return { status: 503 };
    }
    for (const { user, reason, offset, unread, mentions, replaces, valid_from } of users) {
      const message = messages.find((candidate) => candidate.offset === offset);
      const texts = textsIn([message?.data, message?.parts]);
      const shown = { reason, texts, title: meta?.title, unread, mentions, isReplacement: replaces !== undefined };
      this.pushes.push({ life, user, offset, id: message?.id, shown, validFromMs: valid_from });
    }
    return { status: 204 };
  }
}
