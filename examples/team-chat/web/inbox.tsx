/** The user's conversations, newest first. The server pushes their unread counts and last messages, so none is joined for this. */
import { byRecency, type RoomInfo } from "@roomkeeper/client";
import { useConnection, usePresence } from "@roomkeeper/react";
import { type KeyboardEvent, memo, type RefObject, useRef, useState } from "react";

import { conversationOf, directRoom, GENERAL, mentions } from "../app/model.ts";
import { contentOf } from "./content.ts";
import { Avatar, Icon, IconButton, Problem } from "./parts.tsx";
import { goTo, usePlace } from "./place.tsx";
import { me, useAction } from "./session.ts";

interface EntryProps {
  info: RoomInfo;
  isCurrent: boolean;
  isOnline: boolean;
  isTabStop: boolean;
}

const RoomEntry = memo(function RoomEntry({ info: { name, unread, last }, isCurrent, isOnline, isTabStop }: EntryProps) {
  const { kind, title } = conversationOf(name, me)!;
  const preview = last && contentOf(last);
  return (
    <button type="button" className="room" aria-current={isCurrent} tabIndex={isTabStop ? 0 : -1} onClick={() => goTo({ room: name })}>
      {kind === "direct" ? <Avatar user={title} isOnline={isOnline} /> : <Icon name={kind} />}
      <span className="summary">
        <span className="title">{title}</span>
        {preview && (
          <small>
            {preview.from === me ? "You" : preview.from}: {preview.text.slice(0, 100) || preview.note || "…"}
          </small>
        )}
      </span>
      {unread > 0 && preview && mentions(preview.text, me) && <b title="The last message mentions you">@</b>}
      {unread > 0 && <mark title="Unread messages">{unread > 999 ? "999+" : unread}</mark>}
    </button>
  );
});

interface InboxProps {
  /** Only rooms of the team chat. */
  rooms: RoomInfo[];
  users: string[];
  filterField: RefObject<HTMLInputElement | null>;
  onAddChannel: () => void;
  onStartDirect: (user: string) => Promise<void>;
}

export function Inbox({ rooms, users, filterField, onAddChannel, onStartDirect }: InboxProps) {
  const place = usePlace();
  const connection = useConnection();
  const fallback = connection.transport === "websocket" ? "" : ` (${connection.transport})`;
  const online = usePresence(GENERAL).members.map(({ user }) => user);
  // The filter's text lasts until the next navigation.
  const [typed, setTyped] = useState({ place, text: "" });
  const filter = typed.place === place ? typed.text : "";
  const [isUnreadOnly, setUnreadOnly] = useState(false);
  const { error, run } = useAction();
  const list = useRef<HTMLDivElement>(null);

  const titleOf = (room: string) => conversationOf(room, me)!.title;
  const matches = (title: string) => title.includes(filter.trim().replace(/^[#@]/, "").toLowerCase());
  const shown = byRecency(rooms.filter(({ name, unread }) => matches(titleOf(name)) && (unread > 0 || !isUnreadOnly)));
  const hasRoom = (user: string) => rooms.some(({ name }) => name === directRoom(me, user));
  const others = isUnreadOnly ? [] : users.filter((user) => user !== me && matches(user) && !hasRoom(user));

  function onKeyDown(event: KeyboardEvent): void {
    if (event.nativeEvent.isComposing) return;
    const stops = [filterField.current, ...list.current!.querySelectorAll<HTMLElement>(".room")];
    const index = stops.indexOf(event.target as HTMLElement);
    if (event.key === "ArrowDown") stops[index + 1]?.focus();
    else if (event.key === "ArrowUp") stops[index - 1]?.focus();
    else if (event.key === "Enter" && index === 0) stops[1]?.click();
    else if (event.key === "Escape") goTo({ ...place, message: undefined });
    else return;
    event.preventDefault();
  }

  return (
    <nav onKeyDown={onKeyDown}>
      <header>
        <h1>Team chat</h1>
        <IconButton icon="plus" label="Add a channel" onClick={onAddChannel} />
      </header>
      <div className="filter">
        <input
          ref={filterField}
          type="search"
          aria-label="Filter conversations"
          aria-keyshortcuts="Control+K Meta+K"
          placeholder="Filter (Ctrl+K)"
          value={filter}
          onChange={({ target }) => setTyped({ place, text: target.value })}
        />
        <button type="button" aria-pressed={isUnreadOnly} onClick={() => setUnreadOnly(!isUnreadOnly)}>
          Unread
        </button>
      </div>
      <div className="rooms" ref={list}>
        {shown.map((info, index) => (
          <RoomEntry
            key={info.name}
            info={info}
            isCurrent={info.name === place.room}
            isOnline={online.includes(titleOf(info.name))}
            isTabStop={index === 0}
          />
        ))}
        {others.length > 0 && <h2>Start a conversation</h2>}
        {others.map((user, index) => (
          <button key={user} type="button" className="room" tabIndex={index === 0 ? 0 : -1} onClick={() => run(() => onStartDirect(user))}>
            <Avatar user={user} isOnline={online.includes(user)} /> <span className="title">{user}</span>
          </button>
        ))}
        {shown.length + others.length === 0 && <p className="start">No conversation matches.</p>}
        <Problem>{error}</Problem>
      </div>
      <footer>
        <Avatar user={me} isOnline={connection.status === "online"} />
        <div>
          <b>{me}</b>
          <small>{connection.status === "online" ? `Connected to node ${connection.node}${fallback}` : "Not connected"}</small>
        </div>
        <a href="/">Switch</a>
      </footer>
    </nav>
  );
}
