import { type Json, RoomkeeperError } from "@roomkeeper/client";
import { useClient } from "@roomkeeper/react";
import { useRef, useState } from "react";

interface Events {
  /** Sends a message, and forgets the outcome of the one before. */
  readonly send: (data: Json) => void;
  /** What the room's app answered to the last one, or why it could not be queued. */
  readonly outcome: string | undefined;
}

/** Sends to a room that may have an app. */
export function useEvent(name: string): Events {
  const room = useClient()?.room(name);
  const [outcome, setOutcome] = useState<string>();
  const last = useRef(0);
  const send = (data: Json) => {
    const mine = ++last.current;
    const show = (text: string | undefined) => mine === last.current && setOutcome(text);
    show(undefined);
    if (typeof data === "string") {
      room?.send(data);
      return;
    }
    room?.ask(data).then(
      (answer) => show(answer === null ? undefined : `The app answered: ${JSON.stringify(answer)}`),
      // The message's own row shows a refusal.
      (error: unknown) => show(error instanceof RoomkeeperError ? undefined : `Not sent: ${String(error)}`),
    );
  };
  return { send, outcome };
}
