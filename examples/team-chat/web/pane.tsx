/** A conversation's or a thread's messages, above the field to write in. */
import { useConnection, useWindow } from "@roomkeeper/react";
import { useEffect, useMemo, useRef, useState } from "react";

import type { Entry } from "../app/model.ts";
import { Editor, focusAtEnd } from "./editor.tsx";
import { Log, type LogHandle } from "./log.tsx";
import { dropMessageFromAddress, usePlace } from "./place.tsx";
import { useRoom } from "./session.ts";
import { useTyping } from "./typing.ts";

const PAGE = 100;
/** Unsent text by room or thread, kept while the user is elsewhere. */
const drafts = new Map<string, string>();

interface PaneProps {
  room: string;
  thread?: string;
  label: string;
  introduction: string;
  users: string[];
  isManager: boolean;
}

export function Pane({ room, thread, label, introduction, users, isManager }: PaneProps) {
  const place = usePlace();
  const linked = place.thread === thread ? place.message : undefined;
  // Each jump opens another window, in a new list.
  const [start, setStart] = useState({ jumps: 0, place, around: linked, unread: !linked && !thread });
  const jumpTo = (around: string | undefined) => setStart({ jumps: start.jumps + 1, place, around, unread: false });
  if (linked && place !== start.place) jumpTo(linked);

  const view = useWindow<Entry>(room, { around: start.around, unread: start.unread, ref: thread, page: PAGE });
  const { send } = useRoom(room);
  const connection = useConnection();
  const [typing, announceTyping] = useTyping(room);
  const [dismissed, setDismissed] = useState<typeof view.restored>();
  const log = useRef<LogHandle>(null);
  const field = useRef<HTMLTextAreaElement>(null);
  const scope = useMemo(
    () => ({ room, thread, users, isManager, focusComposer: () => field.current?.focus() }),
    [room, thread, users, isManager],
  );
  const draftKey = thread ?? room;
  const isShown = view.status === "live" || view.status === "stale";

  useEffect(() => {
    // On a touch screen, the keyboard would cover the messages.
    if (place.thread === thread && !place.message && !matchMedia("(pointer: coarse)").matches) focusAtEnd(field.current);
  }, [place, thread]);

  function showLatest(): void {
    if (linked) dropMessageFromAddress();
    if (view.hasNewer || !isShown) jumpTo(undefined);
    else log.current?.scrollToEnd();
    scope.focusComposer();
  }

  function say(text: string): void {
    send({ type: "say", text }, thread ? { ref: thread } : undefined);
    drafts.delete(draftKey);
    announceTyping(false);
    showLatest();
  }

  function keepDraft(text: string): void {
    drafts.set(draftKey, text);
    announceTyping(true);
  }

  return (
    <>
      {isShown ? (
        <Log key={start.jumps} ref={log} scope={scope} view={view} start={start} introduction={introduction} onJumpToLatest={showLatest} />
      ) : view.error ? (
        <div className="empty">
          <p role="alert">{view.error.code === "not_found" ? "This message does not exist, or you cannot read it." : view.error.message}</p>
          <button type="button" onClick={start.around ? showLatest : view.rejoin}>
            {start.around ? "Jump to latest" : "Retry"}
          </button>
        </div>
      ) : (
        <div className="empty">
          <small className="pending">Loading…</small>
        </div>
      )}
      <footer>
        {view.restored && view.restored !== dismissed && view.restored.lost.length > 0 && !thread && (
          <p className="restored" role="alert">
            This conversation was restored from a backup. Some recent messages were lost.
            <button type="button" onClick={() => setDismissed(view.restored)}>
              Dismiss
            </button>
          </p>
        )}
        {connection.status !== "online" && <p className="offline">You are offline. Your messages will be sent later.</p>}
        <Editor
          field={field}
          label={label}
          initial={drafts.get(draftKey) ?? ""}
          users={users}
          onSubmit={say}
          onInput={keepDraft}
          onUp={() => log.current?.focus()}
        />
        <small role="status">{typing.length > 0 && `${typing.join(" and ")} ${typing.length > 1 ? "are" : "is"} typing…`}</small>
      </footer>
    </>
  );
}
