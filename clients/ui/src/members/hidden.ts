import type { Json, WindowOptions } from "@roomkeeper/client";
import { withoutHidden } from "@roomkeeper/client/messenger";
import { useHiddenUsers, useWindow, type WindowMessages } from "@roomkeeper/react";
import { useMemo } from "react";

/** A window without the messages and reactions of blocked users. */
export function useVisibleWindow(room: string, options: WindowOptions): WindowMessages<Json> {
  const view = useWindow(room, options);
  const hidden = useHiddenUsers(room);
  return useMemo(() => withoutHidden(view, hidden), [view, hidden]);
}
