/** "Is typing". Signals are not stored, so an indicator expires by itself. */
import { useClient, useHiddenUsers, useSignals } from "@roomkeeper/react";
import { memo, useEffect, useRef, useState } from "react";

import { useChat } from "../context.js";
import { usePeople } from "../people.js";

const TYPING_INTERVAL_MS = 2000;
const TYPISTS_MAX = 3;

export const Typing = memo(function Typing({ room }: { room: string }) {
  const { texts } = useChat();
  const [until, setUntil] = useState<ReadonlyMap<string, number>>(new Map());
  const hidden = useHiddenUsers(room);
  useSignals(room, ({ from, data }) => {
    if (hidden.has(from) || (data !== "typing" && data !== "idle")) return;
    const time = data === "typing" ? Date.now() + 2 * TYPING_INTERVAL_MS : 0;
    setUntil((old) => withoutExpired(new Map(old).set(from, time)));
  });
  useEffect(() => {
    if (until.size === 0) return;
    const timer = setTimeout(() => setUntil(withoutExpired), 500);
    return () => clearTimeout(timer);
  }, [until]);
  const users = [...until.keys()];
  const personOf = usePeople(users);
  return (
    <small className="rk-typing" role="status">
      {users.length > 0 && texts.typing(users.map((id) => personOf(id).name))}
    </small>
  );
});

function withoutExpired(until: ReadonlyMap<string, number>): ReadonlyMap<string, number> {
  return new Map([...until].filter(([, time]) => time > Date.now()).slice(0, TYPISTS_MAX));
}

/** Returns a function that tells the others whether the user is typing. */
export function useTypingSignal(room: string): (isTyping: boolean) => void {
  const { signal } = useClient()!.room(room);
  const announced = useRef(0);
  return (isTyping) => {
    if (isTyping && Date.now() - announced.current < TYPING_INTERVAL_MS) return;
    announced.current = isTyping ? Date.now() : 0;
    // Fails while offline, when nobody needs to know.
    signal(isTyping ? "typing" : "idle").catch(console.debug);
  };
}
