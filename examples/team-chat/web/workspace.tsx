/** The list of conversations, beside the open one. */
import { useConnection, useEnter, useGrantedRooms, usePresence, useUnsent } from "@roomkeeper/react";
import { type ReactNode, useState, useSyncExternalStore } from "react";

import { type Conversation, conversationOf, directRoom, GENERAL } from "../app/model.ts";
import { Chat, useRoom } from "./chat.tsx";
import { AddChannel } from "./dialogs.tsx";
import { Avatar, Icon, IconButton, Problem } from "./parts.tsx";
import { me, openRoom, useAction } from "./session.ts";

function onHashChange(listener: () => void): () => void {
  addEventListener("hashchange", listener);
  return () => removeEventListener("hashchange", listener);
}

export function Workspace({ users }: { users: string[] }) {
  const { rooms, status, refresh } = useGrantedRooms();
  const connection = useConnection();
  const online = usePresence(GENERAL).members.map(({ user }) => user);
  const selected = useSyncExternalStore(onHashChange, () => location.hash.slice(1)) || GENERAL;
  const [isListShown, setListShown] = useState(false);
  const [isAdding, setAdding] = useState(false);
  const { error, run } = useAction();

  const conversations = rooms.flatMap(({ name }) => conversationOf(name, me) ?? []);
  const find = (room: string) => conversations.find((conversation) => conversation.room === room);
  const current = find(selected);
  // The open conversation stays joined when it leaves the list, to learn why.
  const [opened, setOpened] = useState<string>();
  if (current && opened !== selected) setOpened(selected);
  const toGeneral = () => select(GENERAL);

  function select(room: string): void {
    location.hash = room;
    setListShown(false);
    setAdding(false);
  }

  async function open(kind: Conversation["kind"], name: string): Promise<void> {
    const room = await openRoom(kind, name);
    await refresh();
    select(room);
  }

  const link = (conversation: Conversation) => (
    <RoomLink key={conversation.room} {...conversation} isCurrent={conversation === current} online={online} onSelect={select} />
  );
  const content = current ? (
    <Chat key={selected} {...current} users={users} onBack={() => setListShown(true)} onLeft={toGeneral} />
  ) : status === "live" ? (
    <Closed room={selected} onBack={toGeneral}>
      <h2>You are not a member of this conversation</h2>
    </Closed>
  ) : (
    <main className="empty">Connecting…</main>
  );
  return (
    <div className={isListShown ? "workspace list-shown" : "workspace"}>
      <nav>
        <h1>Team chat</h1>
        <div className="rooms">
          <h2>
            Channels <IconButton icon="plus" label="Add a channel" onClick={() => setAdding(true)} />
          </h2>
          {conversations
            .filter(({ kind }) => kind !== "direct")
            .sort((one, other) => one.title.localeCompare(other.title))
            .map(link)}
          <h2>Direct messages</h2>
          {users
            .filter((user) => user !== me)
            .map((user) => {
              const conversation = find(directRoom(me, user));
              if (conversation) return link(conversation);
              return (
                <button key={user} type="button" className="room" onClick={() => run(() => open("direct", user))}>
                  <Avatar user={user} isOnline={online.includes(user)} /> <span>{user}</span>
                </button>
              );
            })}
          <Problem>{error}</Problem>
        </div>
        <footer>
          <Avatar user={me} isOnline={connection.status === "online"} />
          <div>
            <b>{me}</b>
            <small>{connection.status === "online" ? `Connected to node ${connection.node}` : "Not connected"}</small>
          </div>
          <a href="/">Switch</a>
        </footer>
      </nav>
      {opened === selected ? (
        <UnlessDeleted room={selected} hasSuccessor={current !== undefined} onBack={toGeneral}>
          {content}
        </UnlessDeleted>
      ) : (
        content
      )}
      {isAdding && <AddChannel joined={conversations} onOpen={open} onClose={() => setAdding(false)} />}
    </div>
  );
}

interface RoomLinkProps extends Conversation {
  isCurrent: boolean;
  online: string[];
  onSelect: (room: string) => void;
}

/** Joins its room, which keeps the unread count current, caches the room, and tells the backend that the user is not away. */
function RoomLink({ room, kind, title, isCurrent, online, onSelect }: RoomLinkProps) {
  const { unread } = useRoom(room);
  useEnter(room);
  return (
    <button type="button" className="room" aria-current={isCurrent} onClick={() => onSelect(room)}>
      {kind === "direct" ? <Avatar user={title} isOnline={online.includes(title)} /> : <Icon name={kind} />}
      <span>{title}</span>
      {unread > 0 && <mark title="Unread messages">{unread}</mark>}
    </button>
  );
}

interface ClosedProps {
  room: string;
  onBack: () => void;
  children: ReactNode;
}

function UnlessDeleted({ room, hasSuccessor, onBack, children }: ClosedProps & { hasSuccessor: boolean }) {
  const { status, rejoin } = useRoom(room);
  if (status !== "deleted") return children;
  return (
    <Closed room={room} onBack={onBack}>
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
function Closed({ room, onBack, children }: ClosedProps) {
  const { messages, discard } = useUnsent();
  const unsent = messages.filter((message) => message.room === room);
  return (
    <main className="empty">
      {children}
      {unsent.map(({ id, data }) => (
        <p key={id} role="alert">
          Not sent: {(data as { text?: string } | null)?.text ?? "a change"}{" "}
          <button type="button" onClick={() => discard(id)}>
            Discard
          </button>
        </p>
      ))}
      {room !== GENERAL && (
        <button type="button" onClick={onBack}>
          Go to #general
        </button>
      )}
    </main>
  );
}
