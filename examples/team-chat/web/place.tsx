/** Where the user is. The address holds it as `#ROOM?thread=ID&message=ID`, so links, reloads and the back button work. */
import { type ComponentProps, type MouseEvent, useSyncExternalStore } from "react";

import { GENERAL } from "../app/model.ts";

export interface Place {
  room: string;
  /** The message whose thread is open. */
  thread?: string | undefined;
  /** The message to show: a reply in `thread`, if that is set. */
  message?: string | undefined;
}

const ID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/;

export function placeOf(hash: string): Place {
  const [room, query] = hash.slice(1).split("?");
  const id = (name: string) => new URLSearchParams(query).get(name)?.match(ID)?.[0];
  return { room: room || GENERAL, thread: id("thread"), message: id("message") };
}

function hashOf({ room, thread, message }: Place): string {
  const query = new URLSearchParams({ ...(thread && { thread }), ...(message && { message }) });
  return query.size > 0 ? `#${room}?${query}` : `#${room}`;
}

/** An address to share. It omits the demo's user. */
export const addressOf = (place: Place): string => `${location.origin}/${hashOf(place)}`;

let current = placeOf(location.hash);
const listeners = new Set<() => void>();

function readAddress(): void {
  current = placeOf(location.hash);
  for (const listener of listeners) listener();
}
addEventListener("hashchange", readAddress);

function subscribe(listener: () => void): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

/** Returns a new object after each navigation, even to the same place. */
export const usePlace = (): Place => useSyncExternalStore(subscribe, () => current);

export function goTo(place: Place): void {
  if (hashOf(place) !== location.hash) history.pushState(null, "", hashOf(place));
  readAddress();
}

/** Keeps a reload from returning to a linked message that the user has left. */
export function dropMessageFromAddress(): void {
  history.replaceState(null, "", hashOf({ ...current, message: undefined }));
}

export function PlaceLink({ to, ...props }: { to: Place } & ComponentProps<"a">) {
  function onClick(event: MouseEvent): void {
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    goTo(to);
  }
  return <a {...props} href={hashOf(to)} onClick={onClick} />;
}
