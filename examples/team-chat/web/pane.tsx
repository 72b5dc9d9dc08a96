/** A conversation's or a thread's messages, above the field to write in. */
import { useConnection, useWindow } from "@roomkeeper/react";
import { useEffect, useMemo, useRef, useState } from "react";

import type { Entry } from "../app/model.ts";
import { Composer } from "./composer.tsx";
import { describeMute, mentionsIn } from "./content.ts";
import { readDraft, writeDraft } from "./drafts.ts";
import { focusAtEnd } from "./editor.tsx";
import { Log, type LogHandle } from "./log.tsx";
import { Question } from "./message.tsx";
import { dropMessageFromAddress, usePlace } from "./place.tsx";
import { useRoom } from "./session.ts";
import { useTyping } from "./typing.ts";

const PAGE = 100;

interface PaneProps {
  room: string;
  thread?: string;
  label: string;
  introduction: string;
  users: string[];
  isManager: boolean;
  /** Set while a manager has muted the user. */
  mutedUntil: number | undefined;
  /** The other user of a direct message, if the room shows what they have seen. */
  partner?: string | undefined;
}

export function Pane({ room, thread, label, introduction, users, isManager, mutedUntil, partner }: PaneProps) {
  const place = usePlace();
  const linked = place.thread === thread ? place.message : undefined;
  // Each jump opens another window, in a new list.
  const [start, setStart] = useState({ jumps: 0, place, around: linked, unread: !linked });
  const jumpTo = (around: string | undefined) => setStart({ jumps: start.jumps + 1, place, around, unread: false });
  if (linked && place !== start.place) jumpTo(linked);

  // `unread` refers to the room's read position, which says nothing about a thread.
  const view = useWindow<Entry>(room, { around: start.around, unread: start.unread && !thread, ref: thread, page: PAGE });
  const { send } = useRoom(room);
  const connection = useConnection();
  const [typing, announceTyping] = useTyping(room);
  const [dismissed, setDismissed] = useState<typeof view.restored>();
  const log = useRef<LogHandle>(null);
  const field = useRef<HTMLTextAreaElement>(null);
  const canWrite = mutedUntil === undefined;
  const scope = useMemo(
    () => ({ room, thread, users, isManager, canWrite, partner, focusComposer: () => field.current?.focus() }),
    [room, thread, users, isManager, canWrite, partner],
  );
  const draftKey = thread ? `${room} ${thread}` : room;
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

  function say(text: string, files: File[]): void {
    send({ type: "say", text }, { files, mentions: mentionsIn(text, users), ...(thread && { ref: thread, thread: true }) });
    writeDraft(draftKey, "");
    announceTyping(false);
    showLatest();
  }

  function keepDraft(text: string): void {
    writeDraft(draftKey, text);
    announceTyping(true);
  }

  return (
    <>
      {view.root && <Question scope={scope} root={view.root} />}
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
        {canWrite ? (
          <Composer
            field={field}
            label={label}
            initial={() => readDraft(draftKey)}
            users={users}
            onSend={say}
            onInput={keepDraft}
            onUp={() => log.current?.focus()}
          />
        ) : (
          <p className="restricted">{describeMute(mutedUntil)} You can still read, and delete your messages.</p>
        )}
        <small role="status">{typing.length > 0 && `${typing.join(" and ")} ${typing.length > 1 ? "are" : "is"} typing…`}</small>
      </footer>
    </>
  );
}
