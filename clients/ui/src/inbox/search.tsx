/** The messages that match a search field. */
import type { RoomInfo, SearchHit } from "@roomkeeper/client";
import { hiddenIn } from "@roomkeeper/client/messenger";
import { useConnection, useMessenger, useSearch } from "@roomkeeper/react";
import { type ReactNode, useState } from "react";

import { useChat } from "../context.js";
import { explain } from "../errors.js";
import { threadOf } from "../message/content.js";
import { excerptOf } from "../message/files.js";
import { Frame, PlaceLink, Problem } from "../parts.js";
import { usePeople } from "../people.js";
import { isListed, unlistedRoom, useHeading } from "../rooms.js";
import type { Styled } from "../types.js";

/** A search field and its hits, in one room or in all of the inbox. Choosing a hit navigates to its message. */
export function Search({ room, ...styled }: Styled & { room?: string | undefined }): ReactNode {
  const [query, setQuery] = useState("");
  return (
    <Frame kind="inline" {...styled}>
      <SearchField query={query} onChange={setQuery} />
      <Hits query={query} room={room} />
    </Frame>
  );
}

export function SearchField({ query, onChange }: { query: string; onChange: (query: string) => void }) {
  const { search } = useChat().texts;
  return <input type="search" aria-label={search} placeholder={search} value={query} onChange={({ target }) => onChange(target.value)} />;
}

/** Every second string of a snippet is a match. */
const highlight = (part: string, index: number) => (index % 2 ? <mark key={index}>{part}</mark> : <span key={index}>{part}</span>);

function Hit({ hit: { room, message, snippet }, info }: { hit: SearchHit; info: RoomInfo }) {
  const { texts, formats } = useChat();
  const { title } = useHeading(info);
  const { name } = usePeople([message.from])(message.from);
  const { parts, files } = excerptOf(snippet, message.files);
  return (
    <PlaceLink className="rk-hit" to={{ room, thread: threadOf(message), message: message.id }}>
      <small>
        <b dir="auto">{name}</b> {title !== name && <span>{texts.foundIn(title)}</span>}
      </small>
      <time dir="auto">{formats.briefly(message.time)}</time>
      <p dir="auto">{parts.map(highlight)}</p>
      {files && <p>{files}</p>}
    </PlaceLink>
  );
}

export function Hits({ query, room }: { query: string; room?: string | undefined }) {
  const chat = useChat();
  const { texts } = chat;
  const { lines, blocked } = useMessenger();
  const { status, error, hits, hasMore, incomplete, loadMore } = useSearch(query, room ? { room } : { granted: true, partial: true });
  const isOnline = useConnection().status === "online";
  if (status === "idle") return null;
  const shown = hits.flatMap((hit) => {
    const info = lines.find(({ name }) => name === hit.room) ?? unlistedRoom(hit.room);
    const isShown = isListed(info, chat) && !hiddenIn(info, blocked).has(hit.message.from);
    return isShown ? <Hit key={`${hit.room} ${hit.message.id}`} hit={hit} info={info} /> : [];
  });
  return (
    <section className="rk-hits" aria-label={texts.foundMessages}>
      <h3>{texts.messages}</h3>
      {shown}
      <div aria-live="polite">
        {status === "loading" && <p className="rk-start">{isOnline ? texts.searching : texts.searchOffline}</p>}
        {status === "ready" && shown.length === 0 && !hasMore && <p className="rk-start">{texts.noMessageMatches}</p>}
        {incomplete && <p className="rk-start">{texts.searchIncomplete}</p>}
      </div>
      <Problem>{error && explain(error, chat)}</Problem>
      {hasMore && status !== "loading" && (
        // The search's own `error` shows a failure.
        <button type="button" className="rk-more" onClick={() => loadMore().catch(console.warn)}>
          {texts.searchOlder}
        </button>
      )}
    </section>
  );
}
