/** "Is typing". Signals are not stored, so an indicator expires by itself. The user's next message ends it too. */
import type { Message } from "@roomkeeper/client";
import { useClient, useHiddenUsers, useMessages, useSignals } from "@roomkeeper/react";
import { memo, useEffect, useRef, useState } from "react";

import { useChat } from "../context.js";
import { usePeople } from "../people.js";

const TYPING_INTERVAL_MS = 8000;
const SHOWN_MS = 10_000;
const TYPISTS_MAX = 3;

interface Typist {
  readonly until: number;
  /** The offset of the room's newest message when the signal arrived. */
  readonly after: number;
}

export const Typing = memo(function Typing({ room }: { room: string }) {
  const { texts } = useChat();
  const [typists, setTypists] = useState<ReadonlyMap<string, Typist>>(new Map());
  const hidden = useHiddenUsers(room);
  const { getSnapshot } = useClient()!.room(room);
  const { messages } = useMessages(room);
  useSignals(room, ({ from, data }) => {
    if (hidden.has(from) || (data !== "typing" && data !== "idle")) return;
    const until = data === "typing" ? Date.now() + SHOWN_MS : 0;
    // A message that came just before the signal is not rendered yet.
    const current = getSnapshot().messages;
    const after = current.findLast(({ offset }) => offset)?.offset ?? 0;
    setTypists((old) => stillTyping(new Map(old).set(from, { until, after }), current));
  });
  useEffect(() => {
    if (typists.size === 0) return;
    const timer = setTimeout(() => setTypists((old) => stillTyping(old, getSnapshot().messages)), 500);
    return () => clearTimeout(timer);
  }, [typists, getSnapshot]);
  const users = [...stillTyping(typists, messages).keys()];
  const personOf = usePeople(users);
  return (
    <small className="rk-typing" role="status">
      {users.length > 0 && texts.typing(users.map((id) => personOf(id).name))}
    </small>
  );
});

function stillTyping(typists: ReadonlyMap<string, Typist>, messages: readonly Message[]): ReadonlyMap<string, Typist> {
  const hasWritten = (user: string, after: number) =>
    messages.some(({ from, offset = 0, unread = true }) => offset > after && from === user && unread);
  return new Map([...typists].filter(([user, { until, after }]) => until > Date.now() && !hasWritten(user, after)).slice(0, TYPISTS_MAX));
}

interface TypingSignal {
  /** The user has changed the draft. */
  readonly announce: () => void;
  /** The user has emptied it. */
  readonly cancel: () => void;
  /** The user has sent it. That needs no signal. */
  readonly sent: () => void;
}

/** Tells the others whether the user is typing. */
export function useTypingSignal(room: string): TypingSignal {
  const { user } = useChat();
  const { signal, getSnapshot } = useClient()!.room(room);
  const announced = useRef(0);
  /** The user's newest stored message at the last signal. A signal can overtake a message, which then ends the hint. */
  const announcedAfter = useRef<number | undefined>(undefined);
  const newestOwn = () => getSnapshot().messages.findLast(({ from, offset }) => offset && from === user)?.offset;
  const tell = (state: "typing" | "idle") => {
    announced.current = state === "typing" ? Date.now() : 0;
    announcedAfter.current = newestOwn();
    // Fails while offline, when nobody needs to know.
    signal(state, { reply: false }).catch(console.debug);
  };
  return {
    announce: () => {
      if (Date.now() - announced.current >= TYPING_INTERVAL_MS || newestOwn() !== announcedAfter.current) tell("typing");
    },
    cancel: () => {
      if (Date.now() - announced.current < SHOWN_MS) tell("idle");
    },
    sent: () => {
      announced.current = 0;
    },
  };
}
