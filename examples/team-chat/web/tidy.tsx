/** Removes from this device what the user has lost or read: drafts and notifications. It shows nothing. */
import type { RoomInfo } from "@roomkeeper/client";
import { useWindow } from "@roomkeeper/react";
import { useEffect, useState } from "react";

import { isOutdated } from "./content.ts";
import { deleteDrafts } from "./drafts.ts";
import { listNotifications, type ShownNotification } from "./push.ts";

/** Following a notification joins its room. The others follow when these are closed. */
const FOLLOWED_MAX = 20;

/** `rooms` must be the live inbox: a stale one may lack rooms. */
export function Tidy({ rooms }: { rooms: readonly RoomInfo[] }) {
  const [followed, setFollowed] = useState<ShownNotification[]>([]);
  useEffect(() => {
    const names = rooms.map(({ name }) => name);
    deleteDrafts(names);
    let isCurrent = true;
    listNotifications().then((all) => {
      if (!isCurrent) return;
      for (const shown of all) if (!names.includes(shown.room)) shown.close();
      setFollowed(all.filter(({ room, message }) => message && names.includes(room)).slice(0, FOLLOWED_MAX));
    }, console.error);
    return () => {
      isCurrent = false;
    };
  }, [rooms]);
  return followed.map((shown) => <Follow key={shown.message} {...shown} />);
}

function Follow({ room, thread, message, close }: ShownNotification) {
  const isOver = isOutdated(message!, useWindow(room, { around: message, ref: thread, page: 10 }));
  useEffect(() => {
    if (isOver) close();
  }, [isOver, close]);
  return null;
}
