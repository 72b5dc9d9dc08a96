import type { Json, WindowItem } from "@roomkeeper/client";
import { type Messages, useWindow } from "@roomkeeper/react";
import { type ReactNode, useMemo } from "react";

import { Problem } from "../ui/problem.js";
import { MessageList } from "./message-list.js";

/** Replies that stay in their threads, and deleted ones, have no place among the room's messages. */
const isListed = (item: WindowItem): boolean => (item.kind === "message" ? !item.thread : item.ref === undefined);

/** A room as people see it. A window has no changes of access and no owner, so those come from the room's `log`. */
export function Conversation({ name, log }: { readonly name: string; readonly log: Messages<Json> }): ReactNode {
  const view = useWindow(name);
  const room = useMemo((): Messages<Json> => {
    const [first] = view.items;
    const start = view.hasOlder ? ((first?.kind === "gap" ? first.first : first?.offset) ?? Number.POSITIVE_INFINITY) : 0;
    const accessChanges = log.accessChanges?.filter(({ offset }) => offset > start);
    return {
      ...log,
      ...view,
      items: view.items.filter(isListed),
      messages: view.messages.filter(isListed),
      ...(accessChanges && { accessChanges }),
    };
  }, [log, view]);
  if (view.status !== "failed") {
    return <MessageList name={name} room={room} />;
  }
  return (
    <div className="chat-over">
      <Problem error={view.error} />
      <button type="button" onClick={view.rejoin}>
        Try again
      </button>
    </div>
  );
}
