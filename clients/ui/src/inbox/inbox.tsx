/** The user's conversations. The server pushes their unread counts and last messages, so none is joined for this. */
import type { Line } from "@roomkeeper/client/messenger";
import { useConnection, useMessenger } from "@roomkeeper/react";
import { type KeyboardEvent, type ReactNode, useRef, useState } from "react";

import { useChat } from "../context.js";
import { explain, useAction } from "../errors.js";
import { isComposing } from "../input.js";
import { BlockedUsers } from "../members/blocks.js";
import { NewConversation } from "../members/picker.js";
import { useBackend } from "../members/requests.js";
import { fold } from "../message/mentions.js";
import { ConnectionNotice, Frame, Icon, IconButton, Loading, Problem } from "../parts.js";
import { usePeople } from "../people.js";
import { headingOf, isListed, namedIn } from "../rooms.js";
import { Slot } from "../slot.js";
import type { Styled } from "../types.js";
import { unreadIn } from "./line.js";
import { LineList } from "./list.js";
import { Hits, SearchField } from "./search.js";

/** The user's conversations, and a field that searches them and their messages. Choosing one navigates to it. */
export function Inbox(styled: Styled): ReactNode {
  return (
    <Frame kind="panel" {...styled}>
      <InboxList />
    </Frame>
  );
}

const hasNews = (line: Line): boolean => unreadIn(line) > 0 || Boolean(line.mentions);

function PeopleButtons({ hasBlocked }: { hasBlocked: boolean }) {
  const { texts, options } = useChat();
  const send = useBackend();
  const [dialog, setDialog] = useState<"blocked" | "new">();
  const close = () => setDialog(undefined);
  if (!send) return null;
  return (
    <>
      {(hasBlocked || dialog === "blocked") && <IconButton icon="block" label={texts.blockedUsers} onClick={() => setDialog("blocked")} />}
      {options.findPeople && <IconButton icon="add" label={texts.newConversation} onClick={() => setDialog("new")} />}
      {dialog === "blocked" && <BlockedUsers onClose={close} />}
      {dialog === "new" && <NewConversation send={send} onClose={close} />}
    </>
  );
}

export function InboxList() {
  const chat = useChat();
  const { user, texts, place, goTo } = chat;
  const { slots } = chat.options;
  const { status, error, lines, blocked } = useMessenger();
  const isOnline = useConnection().status === "online";
  const [query, setQuery] = useState("");
  const [isUnreadOnly, setUnreadOnly] = useState(false);
  const [wantsArchive, setWantsArchive] = useState(false);
  const action = useAction();
  const scroller = useRef<HTMLDivElement>(null);

  const listed = lines.filter((line) => (line.folder !== "none" || line.name === place.room) && isListed(line, chat));
  const archived = listed.filter(({ folder }) => folder === "archive");
  if (wantsArchive && archived.length === 0) setWantsArchive(false);
  const wanted = fold(query.trim().replace(/^[#@]/, ""));
  const isArchive = wantsArchive && !wanted;
  // Only a search needs the names of lines that are not shown.
  const personOf = usePeople(wanted ? listed.flatMap((line) => namedIn(line, user)) : []);
  function matches(line: Line): boolean {
    if (!wanted) return (line.folder === "archive") === isArchive;
    const { title, partnerName } = headingOf(line, chat, personOf);
    return fold(`${title} ${partnerName}`).includes(wanted);
  }
  const found = listed.filter((line) => matches(line) && (hasNews(line) || !isUnreadOnly));

  // Opening a conversation ends the search. Opening a hit does not, so that the user can try the next one.
  const [lastPlace, setLastPlace] = useState(place);
  if (place !== lastPlace) {
    setLastPlace(place);
    if (place.room && !place.message) setQuery("");
  }

  function onKeyDown(event: KeyboardEvent): void {
    const stops = [...event.currentTarget.querySelectorAll<HTMLElement>(".rk-filter input, .rk-rooms :is(button, a):not(.rk-room-menu *)")];
    const index = stops.indexOf(event.target as HTMLElement);
    if (index < 0 || isComposing(event)) return;
    if (event.key === "ArrowDown") stops[index + 1]?.focus();
    else if (event.key === "ArrowUp") stops[index - 1]?.focus();
    else if (event.key === "Enter" && index === 0) stops[1]?.click();
    else if (event.key === "Escape" && place.room) goTo({ room: place.room, thread: place.thread });
    else return;
    event.preventDefault();
  }

  const isKnown = status === "live" || listed.length > 0;
  const isFiltered = wanted !== "" || isUnreadOnly;
  return (
    <nav className="rk-inbox" aria-label={texts.inbox} onKeyDown={onKeyDown}>
      <header>
        <h2>{isArchive ? texts.archived : texts.inbox}</h2>
        <Slot content={slots?.inboxHeader} />
        <PeopleButtons hasBlocked={blocked.size > 0} />
      </header>
      <div className="rk-filter">
        <SearchField query={query} onChange={setQuery} />
        <button type="button" aria-pressed={isUnreadOnly} onClick={() => setUnreadOnly(!isUnreadOnly)}>
          {texts.unreadOnly}
        </button>
      </div>
      <div className="rk-above">
        {!place.room && <ConnectionNotice />}
        <Problem>{action.error || (isOnline && status === "failed" && explain(error, chat))}</Problem>
        {archived.length > 0 && !wanted && (
          <button type="button" className="rk-folder" onClick={() => setWantsArchive(!isArchive)}>
            <Icon name={isArchive ? "back" : "archive"} />
            <span>{isArchive ? texts.inbox : texts.archived}</span>
            {!isArchive && <small>{archived.length}</small>}
          </button>
        )}
      </div>
      <div ref={scroller} key={String(isArchive)} className="rk-rooms">
        {found.length > 0 && <LineList lines={found} scroller={scroller} onChoose={({ run }) => action.run(run)} />}
        {status === "loading" && <Loading />}
        {isKnown && found.length === 0 && (isFiltered || listed.length === 0) && (
          <p className="rk-start">{listed.length > 0 ? texts.noConversationMatches : texts.noConversations}</p>
        )}
        {!isUnreadOnly && !isArchive && <Slot content={slots?.inboxEnd?.(query.trim())} input={query} />}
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
