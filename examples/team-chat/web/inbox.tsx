/** The user's conversations, newest first. The server pushes their unread counts and last messages, so none is joined for this. */
import { byRecency, type RoomInfo } from "@roomkeeper/client";
import { usePresence } from "@roomkeeper/react";
import { type KeyboardEvent, memo, type RefObject, useRef, useState } from "react";

import { conversationOf, directRoom, GENERAL } from "../app/model.ts";
import { Account } from "./account.tsx";
import { contentOf } from "./content.ts";
import { previewOf } from "./files.ts";
import { Avatar, Icon, IconButton, Problem } from "./parts.tsx";
import { goTo, isPhone, usePlace } from "./place.tsx";
import { Hits } from "./search.tsx";
import { me, useAction } from "./session.ts";
import { briefly } from "./time.ts";

const PREVIEW_MAX = 200;
const QUERY_MIN = 2;

interface EntryProps {
  info: RoomInfo;
  isCurrent: boolean;
  isOnline: boolean;
  isTabStop: boolean;
}

const RoomEntry = memo(function RoomEntry({ info, isCurrent, isOnline, isTabStop }: EntryProps) {
  const { name, meta, unread, mentions = 0, notify, last, lastTime } = info;
  const { kind, title } = conversationOf(name, me, meta)!;
  const preview = last && contentOf(last);
  const isMuted = notify?.level === "none" || notify?.mutedUntil !== undefined;
  return (
    <button
      type="button"
      className={isMuted ? "room muted" : "room"}
      aria-current={isCurrent}
      tabIndex={isTabStop ? 0 : -1}
      onClick={() => goTo({ room: name })}
    >
      {kind === "direct" ? <Avatar user={title} isOnline={isOnline} /> : <Icon name={kind} />}
      <span className="summary">
        <span>
          <span className="title">{title}</span>
          {isMuted && <Icon name="muted" />}
          {isMuted && <span className="unseen">Muted</span>}
          {lastTime !== undefined && <time>{briefly(lastTime)}</time>}
        </span>
        <span>
          <small>
            {preview &&
              `${preview.from === me ? "You" : preview.from}: ${previewOf(preview.text.slice(0, PREVIEW_MAX), preview.files) || preview.note || "…"}`}
          </small>
          {mentions > 0 && <b title="Unread mentions">@{mentions}</b>}
          {unread > 0 && <mark title="Unread messages">{unread > 999 ? "999+" : unread}</mark>}
        </span>
      </span>
    </button>
  );
});

interface InboxProps {
  /** Only rooms of the team chat. */
  rooms: RoomInfo[];
  users: string[];
  searchField: RefObject<HTMLInputElement | null>;
  onAddChannel: () => void;
  onStartDirect: (user: string) => Promise<void>;
}

export function Inbox({ rooms, users, searchField, onAddChannel, onStartDirect }: InboxProps) {
  const place = usePlace();
  const online = usePresence(GENERAL).members.map(({ user }) => user);
  const [query, setQuery] = useState("");
  const [isUnreadOnly, setUnreadOnly] = useState(false);
  const { error, run } = useAction();
  const list = useRef<HTMLDivElement>(null);

  const titleOf = ({ name, meta }: RoomInfo) => conversationOf(name, me, meta)!.title;
  const hasNews = ({ unread, mentions = 0 }: RoomInfo) => unread + mentions > 0;
  const matches = (title: string) => title.toLowerCase().includes(query.trim().replace(/^[#@]/, "").toLowerCase());
  const shown = byRecency(rooms.filter((info) => matches(titleOf(info)) && (hasNews(info) || !isUnreadOnly)));
  const hasRoom = (user: string) => rooms.some(({ name }) => name === directRoom(me, user));
  const others = isUnreadOnly ? [] : users.filter((user) => user !== me && matches(user) && !hasRoom(user));
  const isSearching = query.trim().length >= QUERY_MIN;

  // Opening a conversation ends the search. Opening a hit does not, so that the user can try the next one.
  const [lastPlace, setLastPlace] = useState(place);
  if (place !== lastPlace) {
    setLastPlace(place);
    if (!place.message && !place.isInbox) setQuery("");
  }

  function onKeyDown(event: KeyboardEvent): void {
    if (event.nativeEvent.isComposing) return;
    const stops = [searchField.current, ...list.current!.querySelectorAll<HTMLElement>(".room, .hit")];
    const index = stops.indexOf(event.target as HTMLElement);
    if (event.key === "ArrowDown") stops[index + 1]?.focus();
    else if (event.key === "ArrowUp") stops[index - 1]?.focus();
    else if (event.key === "Enter" && index === 0) stops[1]?.click();
    else if (event.key === "Escape") goTo({ room: place.room, thread: place.thread });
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
          ref={searchField}
          type="search"
          aria-label="Search conversations and messages"
          aria-keyshortcuts="Control+K Meta+K"
          placeholder={isPhone() ? "Search" : "Search (Ctrl+K)"}
          value={query}
          onChange={({ target }) => setQuery(target.value)}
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
            isCurrent={info.name === place.room && !isPhone()}
            isOnline={online.includes(titleOf(info))}
            isTabStop={index === 0}
          />
        ))}
        {others.length > 0 && <h2>Start a conversation</h2>}
        {others.map((user, index) => (
          <button key={user} type="button" className="room" tabIndex={index === 0 ? 0 : -1} onClick={() => run(() => onStartDirect(user))}>
            <Avatar user={user} isOnline={online.includes(user)} /> <span className="title">{user}</span>
          </button>
        ))}
        {shown.length + others.length === 0 && !isSearching && <p className="start">No conversation matches.</p>}
        <Problem>{error}</Problem>
        {isSearching && <Hits query={query.trim()} rooms={rooms} />}
      </div>
      <Account />
    </nav>
  );
}
