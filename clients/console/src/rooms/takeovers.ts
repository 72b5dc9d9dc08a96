import type { Message } from "@roomkeeper/client";
import { useEffect, useRef, useState } from "react";

/** The room got another owner while the page was open. */
export interface Takeover {
  readonly from: number;
  readonly to: number;
  readonly time: number;
  /** The id of the last message that was stored before. */
  readonly after: string | undefined;
}

/** The changes of a room's owner since the page shows it. */
export function useTakeovers(owner: number | undefined, messages: readonly Message[]): readonly Takeover[] {
  const [takeovers, setTakeovers] = useState<readonly Takeover[]>([]);
  const former = useRef(owner);
  const last = messages.findLast((message) => message.state === "stored")?.id;
  useEffect(() => {
    const from = former.current;
    if (owner === undefined || owner === from) {
      return;
    }
    former.current = owner;
    if (from !== undefined) {
      setTakeovers((known) => [...known, { from, to: owner, time: Date.now(), after: last }]);
    }
    // Only the moment of the change matters, not later messages.
  }, [owner]);
  return takeovers;
}
