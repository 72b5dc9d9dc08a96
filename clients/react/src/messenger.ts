import { hiddenIn, type Messenger, type MessengerSnapshot, messengerOf } from "@roomkeeper/client/messenger";
import { useMemo, useSyncExternalStore } from "react";

import { noClient, useClient } from "./provider.js";
import { useReadable } from "./readable.js";

/** The user's conversations and blocks, and how to organize them. */
export interface MessengerState extends MessengerSnapshot, Pick<Messenger, "pin" | "archive" | "mute"> {}

const INITIAL: MessengerSnapshot = { status: "loading", lines: [], blocked: new Set(), canOrganize: false };
const neverChanges = () => () => {};

/** The lines of an inbox, in their order, with pins, archive marks, mutes and unsent messages. */
export function useMessenger(): MessengerState {
  const client = useClient();
  const messenger = client ? messengerOf(client) : undefined;
  const snapshot = useReadable(messenger, INITIAL);
  return useMemo(
    () => ({ ...snapshot, pin: messenger?.pin ?? noClient, archive: messenger?.archive ?? noClient, mute: messenger?.mute ?? noClient }),
    [messenger, snapshot],
  );
}

/** The blocked users whom a room must not show. Unlike `useMessenger`, it renders again only when they change. */
export function useHiddenUsers(room: string): ReadonlySet<string> {
  const client = useClient();
  const messenger = client ? messengerOf(client) : undefined;
  function read(): ReadonlySet<string> {
    const { lines, blocked } = messenger?.getSnapshot() ?? INITIAL;
    const line = lines.find(({ name }) => name === room);
    return hiddenIn(line, blocked);
  }
  return useSyncExternalStore(messenger?.subscribe ?? neverChanges, read, () => INITIAL.blocked);
}
