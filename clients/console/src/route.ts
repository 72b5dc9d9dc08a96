import { useSyncExternalStore } from "react";

/** `/rooms`, `/rooms/NAME`, or `/top` for the busiest rooms. */
export interface RoomsRoute {
  readonly page: "rooms";
  readonly room: string | undefined;
  readonly isTop: boolean;
}

/** `/apps`, `/apps/APP` or `/apps/APP/ROOM`. */
export interface AppsRoute {
  readonly page: "apps";
  readonly app: string | undefined;
  readonly room: string | undefined;
}

/** What the address shows, after its `#`. */
export type Route = RoomsRoute | AppsRoute | { readonly page: "cluster" } | { readonly page: "deleted" };

function subscribe(listener: () => void): () => void {
  window.addEventListener("hashchange", listener);
  return () => window.removeEventListener("hashchange", listener);
}

export function useRoute(): Route {
  const hash = useSyncExternalStore(subscribe, () => location.hash);
  const [page, first, second] = hash.replace(/^#\/?/, "").split("/").map(decode);
  if (page === "apps") {
    return { page, app: first, room: second };
  }
  return page === "cluster" || page === "deleted" ? { page } : { page: "rooms", room: first, isTop: page === "top" };
}

function decode(part: string): string | undefined {
  try {
    return decodeURIComponent(part) || undefined;
  } catch {
    // The node says what is wrong with such a name.
    return part;
  }
}

/** The address of a room's page. */
export function toRoom(name: string): string {
  return `#/rooms/${encodeURIComponent(name)}`;
}

/** The address of an app's page, which shows the state of `room`. */
export function toApp(app: string, room?: string): string {
  return `#/apps/${encodeURIComponent(app)}${room === undefined ? "" : `/${encodeURIComponent(room)}`}`;
}
