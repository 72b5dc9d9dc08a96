/** The service of a check. It refuses the messages whose data is marked. */
import { type Text, textsIn } from "../text.js";
import { type Answer, Backend } from "./backend.js";

export const REFUSAL = "this text is marked";

interface Request {
  messages: { data?: { isMarked?: true } }[];
}

export class Moderator extends Backend<Request> {
  readonly accepted = new Set<Text>();
  /** Whether it answers its next request with an error. */
  failsOnce = false;
  readonly #held = new Map<Text, Promise<void>>();

  /** Delays the answer about this text until the result is called. */
  hold(text: Text): () => void {
    let release = () => {};
    this.#held.set(
      text,
      new Promise((resolve) => {
        release = resolve;
      }),
    );
    return release;
  }

  protected async answer({ messages }: Request): Promise<Answer> {
    if (this.failsOnce) {
      this.failsOnce = false;
      return { status: 503 };
    }
    for (const text of textsIn(messages.filter(({ data }) => !data?.isMarked))) this.accepted.add(text);
    for (const text of textsIn(messages)) await this.#held.get(text);
    return { status: 200, body: { results: messages.map(({ data }) => (data?.isMarked ? { refuse: REFUSAL } : { ok: true })) } };
  }
}
