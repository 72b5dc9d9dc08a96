/** The messages that match the search box, in all the user's conversations. */
import type { RoomInfo, SearchHit } from "@roomkeeper/client";
import { useConnection, useSearch } from "@roomkeeper/react";

import { conversationOf, type Entry, PREFIX } from "../app/model.ts";
import { contentOf } from "./content.ts";
import { excerptOf } from "./files.ts";
import { Problem } from "./parts.tsx";
import { PlaceLink } from "./place.tsx";
import { me, useAction } from "./session.ts";
import { briefly } from "./time.ts";

/** Every second string of a snippet is a match. */
const highlight = (part: string, index: number) => (index % 2 ? <mark key={index}>{part}</mark> : part);

function Hit({ hit: { room, message, snippet }, rooms }: { hit: SearchHit<Entry>; rooms: RoomInfo[] }) {
  const conversation = conversationOf(room, me, rooms.find(({ name }) => name === room)?.meta);
  if (!conversation) return null;
  const { parts, files } = excerptOf(snippet, message.files);
  return (
    <PlaceLink className="hit" to={{ room, thread: message.ref, message: message.id }}>
      <small>
        <b>{contentOf(message).from}</b> in{" "}
        {conversation.kind === "direct" ? `your chat with ${conversation.title}` : `#${conversation.title}`}
      </small>
      <time>{briefly(message.time)}</time>
      <p dir="auto">{parts.map(highlight)}</p>
      {files && <p>{files}</p>}
    </PlaceLink>
  );
}

export function Hits({ query, rooms }: { query: string; rooms: RoomInfo[] }) {
  const { status, error, hits, hasMore, incomplete, loadMore } = useSearch<Entry>(query, { granted: true, prefix: PREFIX, partial: true });
  const isOnline = useConnection().status === "online";
  // The search's own `error` shows a failure.
  const { run } = useAction();
  return (
    <section aria-label="Found messages">
      <h2>Messages</h2>
      {hits.map((hit) => (
        <Hit key={`${hit.room} ${hit.message.id}`} hit={hit} rooms={rooms} />
      ))}
      {status === "loading" && <p className="start">{isOnline ? "Searching…" : "Searching needs a connection."}</p>}
      {status === "ready" && hits.length === 0 && !hasMore && <p className="start">No message matches.</p>}
      {incomplete && <p className="start">Some conversations could not be searched.</p>}
      <Problem>{error?.message}</Problem>
      {hasMore && status !== "loading" && (
        <button type="button" onClick={() => run(loadMore)}>
          Search older messages
        </button>
      )}
    </section>
  );
}
