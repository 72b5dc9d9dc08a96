import { useClient, useSignals } from "@roomkeeper/react";
import { useCallback, useEffect, useRef, useState } from "react";

/** Who types says so this often … */
const TELL_EVERY_MS = 2_000;
/** … and counts as typing for this long after. */
const LASTS_MS = 3_500;

interface Typing {
  /** Others who are typing. */
  readonly who: readonly string[];
  /** Tells the others that this user types. */
  readonly tell: () => void;
  /** Tells them that it is over. */
  readonly stop: () => void;
}

/** Who is typing in a room. It is told by signals, which nobody stores: `{"typing": true}`. */
export function useTyping(name: string): Typing {
  const room = useClient()?.room(name);
  const [until, setUntil] = useState<ReadonlyMap<string, number>>(new Map());
  const told = useRef(0);

  useSignals(name, ({ from, data }) => {
    if (typeof data === "object" && data !== null && "typing" in data) {
      setUntil((known) => new Map(known).set(from, data.typing === true ? Date.now() + LASTS_MS : 0));
    }
  });
  useEffect(() => {
    const next = Math.min(...until.values());
    if (!Number.isFinite(next)) {
      return;
    }
    const forget = () => setUntil((known) => new Map([...known].filter(([, end]) => end > Date.now())));
    const timer = setTimeout(forget, Math.max(0, next - Date.now()));
    return () => clearTimeout(timer);
  }, [until]);

  const say = useCallback(
    (typing: boolean) => {
      told.current = typing ? Date.now() : 0;
      // Nobody misses it when it does not arrive.
      room?.signal({ typing }).catch(() => {});
    },
    [room],
  );
  const tell = useCallback(() => {
    if (Date.now() - told.current > TELL_EVERY_MS) {
      say(true);
    }
  }, [say]);
  const stop = useCallback(() => say(false), [say]);
  return { who: [...until].filter(([, end]) => end > 0).map(([from]) => from), tell, stop };
}
