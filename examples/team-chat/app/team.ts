/** The rules of all channels and direct messages. Roomkeeper checks the sender's grant before a handler runs. */
import { app, refuse } from "roomkeeper:app";

import { REACTIONS, TEXT_MAX } from "./model.ts";

function checkText(text: unknown): void {
  if (typeof text !== "string" || !text.trim() || text.length > TEXT_MAX) refuse(`a message needs 1 to ${TEXT_MAX} characters`);
}

export default app({
  access: "granted",
  on: {
    say({ text }: { text: string }) {
      checkText(text);
    },
    react({ emoji, isOn }: { emoji: string; isOn: boolean }, { ref }) {
      if (!ref || typeof isOn !== "boolean") refuse("a reaction needs ref, the id of a message, and isOn, a boolean");
      if (!REACTIONS.includes(emoji)) refuse(`a reaction is one of ${REACTIONS.join(" ")}`);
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
