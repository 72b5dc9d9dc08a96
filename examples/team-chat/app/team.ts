/** The rules of all channels and direct messages. Roomkeeper checks the sender's grant before a handler runs. */
import { app, cancel, refuse } from "roomkeeper:app";

import { ask, forgetQuestion, forgetQuestionsOf, handleResult } from "./bot.ts";
import { BOT, mentions, REACTIONS, TEXT_MAX } from "./model.ts";

function checkText(text: unknown): void {
  if (typeof text !== "string" || !text.trim() || text.length > TEXT_MAX) refuse(`a message needs 1 to ${TEXT_MAX} characters`);
}

export default app({
  access: "granted",
  on: {
    say({ text }: { text: string }, context) {
      if (text !== "" || !context.files) checkText(text);
      // The bot's answer is no `say`, so it cannot ask the bot again.
      if (mentions(text, BOT)) ask(text, context);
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
    /** Accepting the result stores it as the last part of the answer. */
    answered(result, { from }) {
      if (from !== "~cluster:calls") refuse("only a call has a result");
      handleResult(result);
    },
    erased({ user }, { from }) {
      if (from !== "~cluster:erasure") refuse("only the cluster erases users");
      forgetQuestionsOf(user);
    },
  },
  edit({ target, data }, { from }) {
    if (target.from !== from) refuse("you can edit only your own messages");
    if (target.data.type !== "say" || data?.type !== "say") refuse("only text messages can be edited");
    checkText(data.text);
  },
  redact({ target }, { from, canManage }) {
    if (target.from !== from && !canManage) refuse("only its author or a manager can delete a message");
    forgetQuestion(target.id);
  },
});
