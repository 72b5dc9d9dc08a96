/** Where the user is. The address holds it as `#ROOM?thread=ID&message=ID`, so links, reloads and the back button work. */
import { type ComponentProps, type MouseEvent, useSyncExternalStore } from "react";

import { GENERAL } from "../app/model.ts";

export interface Place {
  room: string;
  /** The message whose thread is open. */
  thread?: string | undefined;
  /** The message to show: a reply in `thread`, if that is set. */
  message?: string | undefined;
  /** The address names no room. A phone then shows the inbox, and a wider screen also #general. */
  isInbox?: boolean;
}

export const INBOX: Place = { room: GENERAL, isInbox: true };

/** The style sheets have the same limit. */
export const isPhone = (): boolean => matchMedia("(width < 700px)").matches;

const ID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/;

export function placeOf(hash: string): Place {
  const [room, query] = hash.slice(1).split("?");
  const id = (name: string) => new URLSearchParams(query).get(name)?.match(ID)?.[0];
  return room ? { room, thread: id("thread"), message: id("message") } : INBOX;
}

function hashOf({ room, thread, message, isInbox }: Place): string {
  if (isInbox) return "";
  const query = new URLSearchParams({ ...(thread && { thread }), ...(message && { message }) });
  return query.size > 0 ? `#${room}?${query}` : `#${room}`;
}

/** An address to share. It omits the demo's user. */
export const addressOf = (place: Place): string => `${location.origin}/${hashOf(place)}`;

let current = placeOf(location.hash);
const listeners = new Set<() => void>();

function show(place: Place): void {
  current = { ...place };
  for (const listener of listeners) listener();
}
addEventListener("hashchange", () => show(placeOf(location.hash)));

function subscribe(listener: () => void): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

/** Returns a new object after each navigation, even to the same place. */
export const usePlace = (): Place => useSyncExternalStore(subscribe, () => current);

const urlOf = (place: Place): string => location.pathname + location.search + hashOf(place);
const depthOf = ({ isInbox, thread }: Place): number => (isInbox ? 0 : thread ? 2 : 1);

/** On a phone, only a deeper place adds an entry to the history, so Back leads from a thread to its conversation, and then to the inbox. */
export function goTo(place: Place): void {
  const hash = hashOf(place);
  const isNotDeeper = isPhone() && depthOf(place) <= depthOf(current);
  if (isNotDeeper && hash !== location.hash && hash === history.state?.behind) history.back();
  else if (isNotDeeper || hash === location.hash) history.replaceState(history.state, "", urlOf(place));
  else history.pushState({ behind: hashOf({ ...current, message: undefined }) }, "", urlOf(place));
  show(placeOf(hash));
}

/** Lets Back reach the inbox on a phone that has opened a link or a notification. */
export function putInboxBehind(): void {
  if (!isPhone() || current.isInbox || history.state) return;
  history.replaceState(null, "", urlOf(INBOX));
  history.pushState({ behind: hashOf(INBOX) }, "", urlOf(current));
}

/** Keeps a reload from returning to a linked message that the user has left. */
export function dropMessageFromAddress(): void {
  history.replaceState(history.state, "", urlOf({ ...current, message: undefined }));
}

export function PlaceLink({ to, ...props }: { to: Place } & ComponentProps<"a">) {
  function onClick(event: MouseEvent): void {
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    goTo(to);
  }
  return <a {...props} href={hashOf(to)} onClick={onClick} />;
}
