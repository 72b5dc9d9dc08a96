import type { Json, RoomOptions, RoomWindow, WindowOptions, WindowSnapshot } from "@roomkeeper/client";
import { useMemo } from "react";

import { actionsOf, type RoomActions } from "./messages.js";
import { noClient, useClient } from "./provider.js";
import { useReadable } from "./readable.js";

/** A window's messages, and what can be done with them. */
export interface WindowMessages<T> extends WindowSnapshot<T>, RoomActions<T>, Pick<RoomWindow<T>, "loadOlder" | "loadNewer"> {}

const INITIAL: WindowSnapshot<never> = {
  status: "loading",
  items: [],
  messages: [],
  hasOlder: false,
  hasNewer: false,
  loadingOlder: false,
  loadingNewer: false,
  unread: 0,
  read: 0,
};

/**
 * Joins a room and returns its messages as people see them: the newest ones, those around a message or a time, or a thread.
 * @param options those of `Room.window`, and the room's `parse` and `together`; need not be the same object each time
 */
export function useWindow<T = Json>(name: string, options: WindowOptions & Omit<RoomOptions<T>, "page"> = {}): WindowMessages<T> {
  const { page, ...roomOptions } = options;
  const room = useClient()?.room<T>(name, roomOptions);
  const window = room?.window(options);
  const snapshot = useReadable<WindowSnapshot<T>>(window, INITIAL);
  return useMemo(
    () => ({
      ...snapshot,
      ...actionsOf(room),
      loadOlder: window?.loadOlder ?? noClient,
      loadNewer: window?.loadNewer ?? noClient,
      markRead: window?.markRead ?? noClient,
    }),
    [room, window, snapshot],
  );
}
