/** Where the user is. By default the address holds it as `#ROOM?thread=ID&message=ID`, so links, reloads and Back work. */
import { useMemo, useState, useSyncExternalStore } from "react";

import type { ChatState } from "./context.js";
import type { ChatOptions, Place } from "./types.js";

const ROOM = /^[\w.~:-]{1,128}$/;
const ID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/;

export function placeOf(hash: string): Place {
  const [name = "", query] = hash.slice(1).split("?");
  // The colon is the only character of a room's name that `encodeURIComponent` changes.
  const room = name.replace(/%3A/gi, ":");
  const id = (name: string) => new URLSearchParams(query).get(name)?.match(ID)?.[0];
  // The page's own anchors name no rooms.
  return ROOM.test(room) && !document.getElementById(room) ? { room, thread: id("thread"), message: id("message") } : {};
}

export function hashOf({ room, thread, message }: Place): string {
  if (!room) return "";
  const query = String(new URLSearchParams({ ...(thread && { thread }), ...(message && { message }) }));
  return query ? `#${room}?${query}` : `#${room}`;
}

/** An address to share. It omits the page's query, which may be personal. */
export const addressOf = (place: Place): string => location.origin + location.pathname + hashOf(place);

const listeners = new Set<() => void>();

function subscribe(listener: () => void): () => void {
  const listening = new AbortController();
  const { signal } = listening;
  listeners.add(listener);
  addEventListener("hashchange", listener, { signal });
  // A router's links cause no `hashchange`. Routers change the history while React commits, when no update may start.
  (globalThis as { navigation?: EventTarget }).navigation?.addEventListener("currententrychange", () => queueMicrotask(listener), {
    signal,
  });
  return () => {
    listeners.delete(listener);
    listening.abort();
  };
}

const depthOf = ({ room, thread }: Place): number => (!room ? 0 : thread ? 2 : 1);

/**
 * A site's router adopts the entry of an ordinary jump to an anchor, but ignores one from `pushState`, and so would not restore it on Back.
 * @param chatBehind the hash of the entry before this one
 */
function jump(how: "assign" | "replace", hash: string, chatBehind: unknown): void {
  const page = location.href.split("#")[0];
  // No hash would reload the page, and an empty one would scroll to its top.
  location[how](page + (hash || "#?"));
  history.replaceState({ ...history.state, chatBehind }, "", page + hash);
}

/** On a phone, only a deeper place adds an entry to the history, so Back leads from a thread to its conversation, and then to the inbox. */
function writeAddress(from: Place, to: Place): void {
  const hash = hashOf(to);
  const left = hashOf({ ...from, message: undefined });
  const chatBehind: unknown = history.state?.chatBehind;
  const isNotDeeper = matchMedia("(width < 700px)").matches && depthOf(to) <= depthOf(from);
  if (isNotDeeper && hash === chatBehind) history.back();
  else if (isNotDeeper || hash === left) jump("replace", hash, chatBehind);
  else jump("assign", hash, left);
  for (const listener of listeners) listener();
}

export function useNavigation({ place: controlled, onNavigate }: ChatOptions): Pick<ChatState, "place" | "goTo"> {
  const hash = useSyncExternalStore(
    subscribe,
    () => location.hash,
    () => "",
  );
  const { room, thread, message } = controlled ?? placeOf(hash);
  const [repeats, setRepeats] = useState(0);
  // Choosing the same place again must give a new object.
  const place = useMemo(() => ({ room, thread, message }), [room, thread, message, repeats]);

  function goTo(next: Place): void {
    if (hashOf(next) === hashOf(place)) setRepeats(repeats + 1);
    else if (!controlled) writeAddress(place, next);
    onNavigate?.(next);
  }
  return { place, goTo };
}
