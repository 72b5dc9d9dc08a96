/** A backend that receives a notifying webhook, and has outages. */
import type { Current } from "../../clients/typescript/src/wire.js";
import type { Reason } from "../notifications.js";
import { type Text, textsIn } from "../text.js";
import { type Answer, Backend } from "./backend.js";

interface Request {
  type: string;
  data: { life: string; meta?: { title: string }; messages: Current[]; users: { user: string; reason: Reason; offset: number }[] };
}

/** What one user would be shown. */
export interface Push {
  life: string;
  user: string;
  reason: Reason;
  /** The message's id, unless the request lacks that message. */
  id: string | undefined;
  texts: Text[];
  title: string | undefined;
  /** The step during which it arrived. */
  step: number;
}

export class Notifier extends Backend<Request> {
  /** From the requests that it has accepted. */
  readonly pushes: Push[] = [];
  /** How many of them have been compared with the model. */
  checked = 0;
  /** While set, it refuses all requests. The checks of this step end the outage. */
  outageEnd: number | undefined;
  /** The lives for which it has refused a request since the last outage. */
  #refusedLives: Set<string> | undefined;

  constructor(private readonly currentStep: () => number) {
    super();
  }

  /** Each life's next request is still refused, because the node may have prepared it during the outage. */
  endOutage(): void {
    this.outageEnd = undefined;
    this.#refusedLives = new Set();
  }

  protected answer({ type, data }: Request): Answer {
    if (type !== "room.unread") return { status: 204 };
    const { life, meta, messages, users } = data;
    if (this.outageEnd !== undefined || this.#refusedLives?.has(life) === false) {
      this.#refusedLives?.add(life);
      return { status: 503 };
    }
    for (const { user, reason, offset } of users) {
      const message = messages.find((candidate) => candidate.offset === offset);
      const texts = textsIn([message?.data, message?.parts]);
      this.pushes.push({ life, user, reason, id: message?.id, texts, title: meta?.title, step: this.currentStep() });
    }
    return { status: 204 };
  }
}
