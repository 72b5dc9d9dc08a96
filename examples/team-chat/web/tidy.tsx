/** Removes this device's notifications of what the user has lost or read. It shows nothing. */
import type { RoomInfo, WindowSnapshot } from "@roomkeeper/client";
import { listNotifications, type ShownNotification } from "@roomkeeper/client/push";
import { useWindow } from "@roomkeeper/react";
import { useEffect, useState } from "react";

/** Following a notification joins its room. The others follow when these are closed. */
const FOLLOWED_MAX = 20;

/** `rooms` must be the live inbox: a stale one may lack rooms. */
export function Tidy({ rooms }: { rooms: readonly RoomInfo[] }) {
  const [followed, setFollowed] = useState<ShownNotification[]>([]);
  useEffect(() => {
    const names = rooms.map(({ name }) => name);
    let isCurrent = true;
    listNotifications().then((all) => {
      if (!isCurrent) return;
      for (const shown of all) if (!names.includes(shown.room)) shown.close();
      setFollowed(all.filter(({ room }) => names.includes(room)).slice(0, FOLLOWED_MAX));
    }, console.error);
    return () => {
      isCurrent = false;
    };
  }, [rooms]);
  return followed.map((shown) => <Follow key={shown.message} {...shown} />);
}

/** Whether the notification of the message `id` should go, by a window around that message: it was read or deleted. */
export function isOutdated(id: string, view: Pick<WindowSnapshot<unknown>, "status" | "error" | "messages" | "root" | "read">): boolean {
  if (view.status !== "live") return view.error?.code === "not_found";
  const message = view.messages.find((item) => item.kind === "message" && item.id === id);
  if (message?.kind !== "message") return true;
  // The room's read position passes replies that stay in their thread.
  return message.thread ? view.root?.unreadReplies === 0 : (message.offset ?? Infinity) <= view.read;
}

function Follow({ room, thread, message, close }: ShownNotification) {
  const isOver = isOutdated(message, useWindow(room, { around: message, ref: thread, page: 10 }));
  useEffect(() => {
    if (isOver) close();
  }, [isOver, close]);
  return null;
}
