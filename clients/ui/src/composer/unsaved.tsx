/** Warnings about unsent messages that exist only in this page's memory. */
import type { OutboxSnapshot } from "@roomkeeper/client";
import { useClient, useUnsent } from "@roomkeeper/react";
import { useEffect } from "react";

import { useChat } from "../context.js";
import { Problem } from "../parts.js";

const hasUnsaved = ({ durable, messages }: OutboxSnapshot): boolean => !durable && messages.length > 0;

export function UnsavedNotice() {
  const { texts } = useChat();
  const unsent = useUnsent();
  if (!hasUnsaved(unsent)) return null;
  if (!unsent.error) return <small className="rk-pending">{texts.saving}</small>;
  return <Problem>{texts.unsaved}</Problem>;
}

/** Has the browser ask before the page is closed or reloaded. */
export function LeaveWarning() {
  const { outbox } = useClient()!;
  const isNeeded = hasUnsaved(useUnsent());
  useEffect(() => {
    // A permanent listener would keep the page out of Firefox's back/forward cache.
    if (!isNeeded) return;
    function onLeave(event: BeforeUnloadEvent): void {
      // Signing out empties the outbox, and may leave before the next render.
      if (hasUnsaved(outbox.getSnapshot())) event.preventDefault();
    }
    addEventListener("beforeunload", onLeave);
    return () => removeEventListener("beforeunload", onLeave);
  }, [isNeeded, outbox]);
  return null;
}
