/** What the user has prepared in a conversation or a thread. It outlasts the composer. */
import { useCallback, useEffect, useState } from "react";

import { useChat } from "../context.js";
import type { ChosenFile } from "../device.js";
import type { Candidate } from "../message/mentions.js";

interface Draft {
  text: string;
  chosen: readonly ChosenFile[];
  /** The suggestions that the user chose for this text. */
  picked: readonly Candidate[];
  pick: (candidate: Candidate) => void;
  setText: (text: string) => void;
  setChosen: (chosen: readonly ChosenFile[]) => void;
}

/** The component needs a `key` that changes with the room and the thread. */
export function useDraft(room: string, thread: string | undefined): Draft {
  const { device } = useChat();
  const key = thread ? `${room} ${thread}` : room;
  const [text, showText] = useState(() => device.read("drafts").get(key) ?? "");
  const [chosen, showChosen] = useState(() => device.filesOf(key));
  const [picked, showPicked] = useState(() => device.read("picks").get(key) ?? []);
  // A draft that another tab has sent must not wait here to be sent again.
  useEffect(() => device.watch("drafts", (drafts) => showText(drafts.get(key) ?? "")), [device, key]);
  useEffect(() => device.watch("picks", (picks) => showPicked(picks.get(key) ?? [])), [device, key]);

  function setPicked(next: readonly Candidate[]): void {
    device.write("picks", [[key, next.length > 0 ? next : undefined]]);
    showPicked(next);
  }
  return {
    text,
    chosen,
    picked,
    pick: (candidate) => setPicked([...picked.filter(({ id }) => id !== candidate.id), candidate]),
    setText(next) {
      device.write("drafts", [[key, next || undefined]]);
      showText(next);
      if (next === "" && picked.length > 0) setPicked([]);
    },
    setChosen(next) {
      device.keepFiles(key, next);
      showChosen(next);
    },
  };
}

/** The id of the message that a conversation's draft quotes, and a function that changes it. */
export function useQuotedId(room: string): [string | undefined, (id: string | undefined) => void] {
  const { device } = useChat();
  const [id, showId] = useState(() => device.read("quotes").get(room));
  useEffect(() => device.watch("quotes", (quotes) => showId(quotes.get(room))), [device, room]);
  const setId = useCallback(
    (next: string | undefined) => {
      device.write("quotes", [[room, next]]);
      showId(next);
    },
    [device, room],
  );
  return [id, setId];
}
