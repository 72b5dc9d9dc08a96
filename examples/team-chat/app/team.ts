/** The rules of all channels and direct messages. Roomkeeper checks the sender's grant before a handler runs. */
import { app, call, cancel, refuse } from "roomkeeper:app";

import { REACTIONS, TEXT_MAX } from "./model.ts";

/** The stand-in ignores the model. A real service needs the name of one of its own. */
const MODEL = "stand-in";
const PROMPT = "You are a bot in a team chat. Answer briefly, in plain text.";
const MENTION = /(?<![\w.-])@bot(?![\w-])/i;

function checkText(text: unknown): void {
  if (typeof text !== "string" || !text.trim() || text.length > TEXT_MAX) refuse(`a message needs 1 to ${TEXT_MAX} characters`);
}

export default app({
  access: "granted",
  on: {
    say({ text }: { text: string }) {
      checkText(text);
      if (!MENTION.test(text)) return;
      // The bot's answer is no `say`, so it cannot ask the bot again.
      const messages = [
        { role: "system", content: PROMPT },
        { role: "user", content: text },
      ];
      call("team-bot", { model: MODEL, messages, stream: true }, { reply: "answered", stream: true });
    },
    stop({ call }: { call: string }) {
      if (typeof call !== "string") refuse("stop needs call, the id of an answer");
      cancel(call);
    },
    react({ emoji, isOn }: { emoji: string; isOn: boolean }, { ref }) {
      if (!ref || typeof isOn !== "boolean") refuse("a reaction needs ref, the id of a message, and isOn, a boolean");
      if (!REACTIONS.includes(emoji)) refuse(`a reaction is one of ${REACTIONS.join(" ")}`);
    },
  },
  told: {
    /** Accepting the result stores it as a message, with the answer's whole text. */
    answered(_result, { from }) {
      if (from !== "~cluster:calls") refuse("only a call has a result");
    },
  },
  edit({ target, data }, { from }) {
    if (target.from !== from) refuse("you can edit only your own messages");
    if (target.data.type !== "say" || data?.type !== "say") refuse("only text messages can be edited");
    checkText(data.text);
  },
  redact({ target }, { from, canManage }) {
    if (target.from !== from && !canManage) refuse("only its author or a manager can delete a message");
    if (target.data.type !== "say") refuse("only text messages can be deleted");
  },
});
