/** The inbox, beside the open conversation. */
import { useEnter, useGrantedRooms, useMessages, useUnsent } from "@roomkeeper/react";
import { type ReactNode, useEffect, useRef, useState } from "react";
import { flushSync } from "react-dom";

import { type Conversation, conversationOf, GENERAL } from "../app/model.ts";
import { Chat } from "./chat.tsx";
import { AddChannel } from "./dialogs.tsx";
import { describeFiles } from "./files.ts";
import { Inbox } from "./inbox.tsx";
import { Problem } from "./parts.tsx";
import { goTo, INBOX, isPhone, usePlace } from "./place.tsx";
import { me, openRoom, useAction } from "./session.ts";
import { Tidy } from "./tidy.tsx";
import { LeaveWarning } from "./unsaved.tsx";

const toGeneral = () => goTo({ room: GENERAL });

export function Workspace({ users }: { users: string[] }) {
  const granted = useGrantedRooms();
  const place = usePlace();
  // Everybody belongs to #general, so its presence says who is online.
  useEnter(GENERAL);
  const [isAdding, setAdding] = useState(false);
  const searchField = useRef<HTMLInputElement>(null);

  const rooms = granted.rooms.filter(({ name }) => conversationOf(name, me));
  const current = rooms.find(({ name }) => name === place.room);
  const conversation = conversationOf(place.room, me, current?.meta);
  // The open conversation stays joined when it leaves the list, to learn why.
  const [opened, setOpened] = useState<string>();
  if (current && opened !== place.room) setOpened(place.room);

  // The badge follows each room's level and mute. A mention in a thread is no unread message.
  const unread = Math.max(granted.badge.messages, granted.badge.mentions);
  useEffect(() => {
    document.title = unread > 0 ? `(${unread}) Team chat` : "Team chat";
  }, [unread]);

  useEffect(() => {
    function onKeyDown(event: KeyboardEvent): void {
      if (event.key !== "k" || !(event.ctrlKey || event.metaKey)) return;
      event.preventDefault();
      if (isPhone()) flushSync(() => goTo(INBOX));
      searchField.current?.focus();
    }
    addEventListener("keydown", onKeyDown);
    return () => removeEventListener("keydown", onKeyDown);
  }, []);

  async function open(kind: Conversation["kind"], name: string, topic?: string): Promise<void> {
    const room = await openRoom(kind, name, topic);
    await granted.refresh();
    // An open dialog would keep the focus.
    flushSync(() => setAdding(false));
    goTo({ room });
  }

  const content =
    current && conversation ? (
      <Chat key={place.room} info={current} conversation={conversation} users={users} />
    ) : granted.status === "live" ? (
      <Closed room={place.room}>
        <h2>You are not a member of this conversation</h2>
        {conversation?.kind === "public" && <JoinButton channel={conversation.title} />}
      </Closed>
    ) : (
      <main className="empty">{granted.error?.message ?? "Connecting…"}</main>
    );
  return (
    <div className={place.isInbox ? "workspace list-shown" : "workspace"}>
      <Inbox
        rooms={rooms}
        users={users}
        searchField={searchField}
        onAddChannel={() => setAdding(true)}
        onStartDirect={(user) => open("direct", user)}
      />
      {opened === place.room ? (
        <UnlessDeleted room={place.room} hasSuccessor={current !== undefined}>
          {content}
        </UnlessDeleted>
      ) : (
        content
      )}
      {granted.status === "live" && <Tidy rooms={granted.rooms} />}
      <LeaveWarning />
      {isAdding && <AddChannel joined={rooms.map(({ name }) => name)} onOpen={open} onClose={() => setAdding(false)} />}
    </div>
  );
}

/** For a link into a public channel. The linked message appears with the grant. */
function JoinButton({ channel }: { channel: string }) {
  const { error, run } = useAction();
  return (
    <>
      <button type="button" onClick={() => run(() => openRoom("public", channel))}>
        Join #{channel}
      </button>
      <Problem>{error}</Problem>
    </>
  );
}

interface ClosedProps {
  room: string;
  children: ReactNode;
}

function UnlessDeleted({ room, hasSuccessor, children }: ClosedProps & { hasSuccessor: boolean }) {
  const { status, rejoin } = useMessages(room);
  if (status !== "deleted") return children;
  return (
    <Closed room={room}>
      <h2>This conversation was deleted</h2>
      {hasSuccessor && (
        <button type="button" onClick={rejoin}>
          Open the new one of this name
        </button>
      )}
    </Closed>
  );
}

/** Shown after a removal or a deletion, with the messages that were refused because of it. */
function Closed({ room, children }: ClosedProps) {
  const { messages, discard } = useUnsent();
  const unsent = messages.filter((message) => message.room === room);
  return (
    <main className="empty">
      {children}
      {unsent.map(({ id, data, files }) => (
        <p key={id} role="alert">
          Not sent: {(data as { text?: string } | null)?.text ?? "a change"} {describeFiles(files)}{" "}
          <button type="button" onClick={() => discard(id)}>
            Discard
          </button>
        </p>
      ))}
      {room !== GENERAL && (
        <button type="button" onClick={toGeneral}>
          Go to #general
        </button>
      )}
    </main>
  );
}
