/** What the user has prepared in a conversation or a thread. It outlasts the composer. */
import { useEffect, useState } from "react";

import { useChat } from "../context.js";
import type { ChosenFile } from "../device.js";

interface Draft {
  text: string;
  chosen: readonly ChosenFile[];
  setText: (text: string) => void;
  setChosen: (chosen: readonly ChosenFile[]) => void;
}

/** The component needs a `key` that changes with the room and the thread. */
export function useDraft(room: string, thread: string | undefined): Draft {
  const { device } = useChat();
  const key = thread ? `${room} ${thread}` : room;
  const [text, showText] = useState(() => device.read("drafts").get(key) ?? "");
  const [chosen, showChosen] = useState(() => device.filesOf(key));
  // A draft that another tab has sent must not wait here to be sent again.
  useEffect(() => device.watch("drafts", (drafts) => showText(drafts.get(key) ?? "")), [device, key]);
  return {
    text,
    chosen,
    setText(next) {
      device.write("drafts", [[key, next || undefined]]);
      showText(next);
    },
    setChosen(next) {
      device.keepFiles(key, next);
      showChosen(next);
    },
  };
}
