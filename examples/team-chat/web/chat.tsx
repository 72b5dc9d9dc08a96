/** One conversation: its messages, who is typing, and the field to write in. */
import { useClient, useConnection, useGrants, useMessages, useSignals } from "@roomkeeper/react";
import { useEffect, useMemo, useRef, useState } from "react";

import { BACKEND, type Conversation, type Entry } from "../app/model.ts";
import type app from "../app/team.ts";
import { Members } from "./dialogs.tsx";
import { Editor, MessageRow } from "./message.tsx";
import { Avatar, Icon, IconButton, Problem } from "./parts.tsx";
import { rowsOf } from "./rows.ts";
import { me, typed, useAction } from "./session.ts";

const TYPING_INTERVAL_MS = 2000;
/** Unsent text by room, kept while the user is in another conversation. */
const drafts = new Map<string, string>();

export const useRoom = (room: string) => useMessages<typeof app, Entry>(typed(room), { page: 200 });

/** Returns who is typing, and a function that tells the others. Signals are not stored, so an indicator expires by itself. */
function useTyping(room: string): [users: string[], announce: (isTyping: boolean) => void] {
  const client = useClient();
  const [until, setUntil] = useState<ReadonlyMap<string, number>>(new Map());
  const announced = useRef(0);
  useSignals(room, ({ from, data }) =>
    setUntil((old) => new Map(old).set(from, data === "typing" ? Date.now() + 2 * TYPING_INTERVAL_MS : 0)),
  );
  useEffect(() => {
    if (until.size === 0) return;
    const timer = setTimeout(() => setUntil((old) => new Map([...old].filter(([, time]) => time > Date.now()))), 500);
    return () => clearTimeout(timer);
  }, [until]);

  function announce(isTyping: boolean): void {
    if (isTyping && Date.now() - announced.current < TYPING_INTERVAL_MS) return;
    announced.current = isTyping ? Date.now() : 0;
    // Fails while offline, when nobody needs to know.
    client
      ?.room(room)
      .signal(isTyping ? "typing" : "idle")
      .catch(console.debug);
  }
  return [[...until].filter(([, time]) => time > Date.now()).map(([user]) => user), announce];
}

interface ChatProps extends Conversation {
  users: string[];
  onBack: () => void;
  onLeft: () => void;
}

export function Chat({ room, kind, title, users, onBack, onLeft }: ChatProps) {
  const { items, accessChanges = [], restored, unread, hasOlder, loadOlder, markRead, send } = useRoom(room);
  const rows = useMemo(() => rowsOf({ items, accessChanges: kind === "direct" ? [] : accessChanges }), [items, accessChanges, kind]);
  const members = useGrants(room).grants.filter(({ user }) => user !== BACKEND);
  const isManager = members.some(({ user, actions }) => user === me && actions.includes("manage"));
  const connection = useConnection();
  const [typing, announceTyping] = useTyping(room);
  const [areMembersShown, setMembersShown] = useState(false);
  const [dismissed, setDismissed] = useState<typeof restored>();
  const { error, run } = useAction();
  const log = useRef<HTMLDivElement>(null);

  useEffect(() => {
    // On a phone, the list of conversations hides the log.
    const markIfSeen = () => unread > 0 && !document.hidden && log.current?.offsetParent && markRead();
    markIfSeen();
    document.addEventListener("visibilitychange", markIfSeen);
    return () => document.removeEventListener("visibilitychange", markIfSeen);
  });

  function say(text: string): void {
    send({ type: "say", text });
    drafts.delete(room);
    announceTyping(false);
    log.current?.scrollTo(0, 0);
  }

  function keepDraft(text: string): void {
    drafts.set(room, text);
    announceTyping(true);
  }

  return (
    <main className="chat">
      <header>
        <IconButton icon="back" label="All conversations" onClick={onBack} />
        {kind === "direct" ? <Avatar user={title} /> : <Icon name={kind} />}
        <h2>{title}</h2>
        {kind !== "direct" && (
          <button type="button" aria-label="Members" onClick={() => setMembersShown(true)}>
            <Icon name="members" /> {members.length || ""}
          </button>
        )}
      </header>
      <div className="log" role="log" ref={log}>
        <div>
          {hasOlder ? (
            <button type="button" className="older" onClick={() => run(loadOlder)}>
              Load older messages
            </button>
          ) : (
            <p className="start">
              {kind === "direct" ? `Only you and ${title} are in this conversation.` : `This is the start of the ${kind} channel ${title}.`}{" "}
              Mention @bot to ask the bot.
            </p>
          )}
          <Problem>{error}</Problem>
          {rows.map((row, index) => (
            <MessageRow key={row.id} room={room} row={row} previous={rows[index - 1]} isManager={isManager} />
          ))}
        </div>
      </div>
      <footer>
        {restored && restored !== dismissed && restored.lost.length > 0 && (
          <p className="restored" role="alert">
            This conversation was restored from a backup. Some recent messages were lost.
            <button type="button" onClick={() => setDismissed(restored)}>
              Dismiss
            </button>
          </p>
        )}
        {connection.status !== "online" && <p className="offline">You are offline. Your messages will be sent later.</p>}
        <Editor
          label={`Message ${kind === "direct" ? "" : "#"}${title}`}
          initial={drafts.get(room) ?? ""}
          onSubmit={say}
          onInput={keepDraft}
        />
        <small role="status">{typing.length > 0 && `${typing.join(" and ")} ${typing.length > 1 ? "are" : "is"} typing…`}</small>
      </footer>
      {areMembersShown && (
        <Members room={room} users={users} isManager={isManager} onLeft={onLeft} onClose={() => setMembersShown(false)} />
      )}
    </main>
  );
}
