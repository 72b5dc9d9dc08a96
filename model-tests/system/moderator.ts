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

  protected answer({ messages }: Request): Answer {
    if (this.failsOnce) {
      this.failsOnce = false;
      return { status: 503 };
    }
    for (const text of textsIn(messages.filter(({ data }) => !data?.isMarked))) this.accepted.add(text);
    return { status: 200, body: { results: messages.map(({ data }) => (data?.isMarked ? { refuse: REFUSAL } : { ok: true })) } };
  }
}
