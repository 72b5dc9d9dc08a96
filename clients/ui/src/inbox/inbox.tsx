/** The user's conversations, newest first. The server pushes their unread counts and last messages, so none is joined for this. */
import type { RoomInfo } from "@roomkeeper/client";
import { useConnection, useGrantedRooms } from "@roomkeeper/react";
import { type KeyboardEvent, memo, type ReactNode, useLayoutEffect, useRef, useState } from "react";

import { useChat } from "../context.js";
import { explain } from "../errors.js";
import { isComposing } from "../input.js";
import { originOf } from "../message/content.js";
import { fold } from "../message/mentions.js";
import { ConnectionNotice, Frame, Icon, Loading, Problem } from "../parts.js";
import { usePeople } from "../people.js";
import { previewOf } from "../preview.js";
import { headingOf, isListed, namedIn, useHeading } from "../rooms.js";
import { Slot } from "../slot.js";
import type { Styled } from "../types.js";
import { inInboxOrder, isSilenced } from "./order.js";
import { Hits, SearchField } from "./search.js";

const PAGE = 50;

/** The user's conversations, and a field that searches them and their messages. Choosing one navigates to it. */
export function Inbox(styled: Styled): ReactNode {
  return (
    <Frame kind="panel" {...styled}>
      <InboxList />
    </Frame>
  );
}

const unreadIn = ({ unread, threadUnread = 0 }: RoomInfo): number => unread + threadUnread;
const hasNews = (info: RoomInfo): boolean => unreadIn(info) > 0 || Boolean(info.mentions);

function Preview({ last, title }: { last: NonNullable<RoomInfo["last"]>; title: string }) {
  const { user, texts } = useChat();
  const from = originOf(last)?.from;
  const personOf = usePeople(from ? [from] : []);
  if (last.kind === "gap") return <span>{from ? texts.messageDeleted : texts.messageUnreadable}</span>;
  const name = from === user ? texts.you : personOf(last.from).name;
  return (
    <>
      {name !== title && (
        <>
          <bdi>{name}</bdi>
          <span>: </span>
        </>
      )}
      <span>{previewOf(last) || "…"}</span>
    </>
  );
}

const RoomEntry = memo(function RoomEntry({ info, isTabStop }: { info: RoomInfo; isTabStop: boolean }) {
  const { texts, formats, place, goTo } = useChat();
  const { name, mentions = 0, last, lastTime } = info;
  const { title, subtitle, partnerName, icon } = useHeading(info);
  const unread = unreadIn(info);
  const preview = last ? <Preview last={last} title={partnerName || title} /> : subtitle !== partnerName && subtitle;
  const isMuted = isSilenced(info);
  return (
    <button
      type="button"
      className={isMuted ? "rk-room rk-muted" : "rk-room"}
      data-room={name}
      aria-current={name === place.room}
      tabIndex={isTabStop ? 0 : -1}
      onClick={() => goTo({ room: name })}
    >
      <span className="rk-room-icon">{icon}</span>
      <span className="rk-summary">
        <span>
          <bdi className="rk-title">
            <span>{title}</span>
            {partnerName && <small>{` · ${partnerName}`}</small>}
          </bdi>
          {isMuted && <Icon name="muted" />}
          {isMuted && <span className="rk-unseen">{texts.muted}</span>}
          {lastTime !== undefined && <time dir="auto">{formats.briefly(lastTime)}</time>}
        </span>
        <span>
          {/* `last` is never a reply in a thread, so it would not explain the count. */}
          <small dir="auto">{info.threadUnread && info.unread === 0 ? texts.unreadReplies(unread) : preview}</small>
          {mentions > 0 && <b title={texts.unreadMentions}>{`@${mentions}`}</b>}
          {unread > 0 && <mark title={texts.unreadMessages}>{unread > 999 ? "999+" : unread}</mark>}
        </span>
      </span>
    </button>
  );
});

export function InboxList() {
  const chat = useChat();
  const { user, texts, place, goTo } = chat;
  const { slots } = chat.options;
  const granted = useGrantedRooms();
  const isOnline = useConnection().status === "online";
  const [query, setQuery] = useState("");
  const [isUnreadOnly, setUnreadOnly] = useState(false);
  const [limit, setLimit] = useState(PAGE);
  const nav = useRef<HTMLElement>(null);

  const rooms = granted.rooms.filter((info) => isListed(info, chat));
  const wanted = fold(query.trim().replace(/^[#@]/, ""));
  // Only a search needs the names of lines that are not shown.
  const personOf = usePeople(wanted ? rooms.flatMap((info) => namedIn(info, user)) : []);
  function matches(info: RoomInfo): boolean {
    const { title, partnerName } = headingOf(info, chat, personOf);
    return fold(`${title} ${partnerName}`).includes(wanted);
  }
  const found = inInboxOrder(rooms.filter((info) => (!wanted || matches(info)) && (hasNews(info) || !isUnreadOnly)));

  // Opening a conversation ends the search. Opening a hit does not, so that the user can try the next one.
  const [lastPlace, setLastPlace] = useState(place);
  if (place !== lastPlace) {
    setLastPlace(place);
    if (place.room && !place.message) setQuery("");
  }

  // Closing a conversation removes the focused element, so its line takes the focus.
  const lastRoom = useRef(place.room);
  useLayoutEffect(() => {
    if (!place.room && lastRoom.current && document.activeElement === document.body) {
      nav.current!.querySelector<HTMLElement>(`[data-room="${CSS.escape(lastRoom.current)}"]`)?.focus({ preventScroll: true });
    }
    lastRoom.current = place.room;
  }, [place.room]);

  function onKeyDown(event: KeyboardEvent): void {
    const stops = [...nav.current!.querySelectorAll<HTMLElement>(".rk-filter input, .rk-rooms :is(button, a)")];
    const index = stops.indexOf(event.target as HTMLElement);
    if (index < 0 || isComposing(event)) return;
    if (event.key === "ArrowDown") stops[index + 1]?.focus();
    else if (event.key === "ArrowUp") stops[index - 1]?.focus();
    else if (event.key === "Enter" && index === 0) stops[1]?.click();
    else if (event.key === "Escape" && place.room) goTo({ room: place.room, thread: place.thread });
    else return;
    event.preventDefault();
  }

  const isKnown = granted.status === "live" || rooms.length > 0;
  return (
    <nav ref={nav} className="rk-inbox" aria-label={texts.inbox} onKeyDown={onKeyDown}>
      <header>
        <h2>{texts.inbox}</h2>
        <Slot content={slots?.inboxHeader} />
      </header>
      <div className="rk-filter">
        <SearchField query={query} onChange={setQuery} />
        <button type="button" aria-pressed={isUnreadOnly} onClick={() => setUnreadOnly(!isUnreadOnly)}>
          {texts.unreadOnly}
        </button>
      </div>
      <div className="rk-rooms">
        {!place.room && <ConnectionNotice />}
        <Problem>{isOnline && granted.status === "failed" && explain(granted.error, chat)}</Problem>
        {found.slice(0, limit).map((info, index) => (
          <RoomEntry key={info.name} info={info} isTabStop={index === 0} />
        ))}
        {found.length > limit && (
          <button type="button" className="rk-more" onClick={() => setLimit(limit + PAGE)}>
            {texts.moreConversations}
          </button>
        )}
        {granted.status === "loading" && <Loading />}
        {isKnown && found.length === 0 && (
          <p className="rk-start">{rooms.length > 0 ? texts.noConversationMatches : texts.noConversations}</p>
        )}
        {!isUnreadOnly && <Slot content={slots?.inboxEnd?.(query.trim())} input={query} />}
        {query && <Hits query={query} />}
      </div>
      {slots?.inboxFooter && (
        <footer>
          <Slot content={slots.inboxFooter} />
        </footer>
      )}
    </nav>
  );
}
