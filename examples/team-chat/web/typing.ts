import { useClient, useSignals } from "@roomkeeper/react";
import { useEffect, useRef, useState } from "react";

const TYPING_INTERVAL_MS = 2000;

/** Returns who is typing, and a function that tells the others. Signals are not stored, so an indicator expires by itself. */
export function useTyping(room: string): [users: string[], announce: (isTyping: boolean) => void] {
  const client = useClient();
  const [until, setUntil] = useState<ReadonlyMap<string, number>>(new Map());
  const announced = useRef(0);
  useSignals(room, ({ from, data }) =>
    setUntil((old) => new Map(old).set(from, data === "typing" ? Date.now() + 2 * TYPING_INTERVAL_MS : 0)),
  );
  useEffect(() => {
    if (until.size === 0) return;
    const timer = setTimeout(() => setUntil((old) => new Map([...old].filter(([, time]) => time > Date.now()))), 500);
    return () => clearTimeout(timer);
  }, [until]);

  function announce(isTyping: boolean): void {
    if (isTyping && Date.now() - announced.current < TYPING_INTERVAL_MS) return;
    announced.current = isTyping ? Date.now() : 0;
    // Fails while offline, when nobody needs to know.
    client
      ?.room(room)
      .signal(isTyping ? "typing" : "idle")
      .catch(console.debug);
  }
  return [[...until].filter(([, time]) => time > Date.now()).map(([user]) => user), announce];
}
