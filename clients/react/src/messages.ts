import type { AppRoom, Json, Room, RoomOptions, RoomSnapshot, TypedApp, TypedRoomName } from "@roomkeeper/client";
import { useMemo } from "react";

import { noClient, useClient } from "./provider.js";
import { useReadable } from "./readable.js";

/** A room's messages, and what can be done with them. */
export interface Messages<T> extends RoomSnapshot<T>, RoomActions<T> {
  /** Loads the page before the list's first message. */
  readonly loadOlder: Room<T>["loadOlder"];
}

/** What a user can do in a room. */
export interface RoomActions<T> {
  /** Sends a message: it is in the list at once and delivered exactly once, also after a reload. Returns its id. */
  readonly send: Room<T>["send"];
  /** Sends several messages as one: all of them are stored, next to each other, or none is. */
  readonly sendAll: Room<T>["sendAll"];
  /** Sends an event to the room's app, and returns its answer. */
  readonly ask: Room<T>["ask"];
  /** Replaces a message's content: at once in the list, and back again if the server refuses. */
  readonly edit: Room<T>["edit"];
  /** Removes a message's content, on the server and on all devices. */
  readonly redact: Room<T>["redact"];
  /** Sends a message that grows. */
  readonly stream: Room<T>["stream"];
  /** Marks everything in the list as read, for all devices of this user. */
  readonly markRead: Room<T>["markRead"];
  /** Marks the messages up to an offset as read. */
  readonly markReadUpTo: Room<T>["markReadUpTo"];
  /** Joins again after `deleted` or `failed`. It creates a deleted room again only if that was open. */
  readonly rejoin: Room<T>["rejoin"];
}

/** {@link Messages} of a room whose events have the types of the app `A`. */
export type AppMessages<A extends TypedApp, T = Json> = Omit<Messages<T>, Sending> & Pick<AppRoom<A, T>, Sending>;

type Sending = "send" | "sendAll" | "ask";

const INITIAL: RoomSnapshot<never> = {
  status: "loading",
  items: [],
  messages: [],
  hasOlder: false,
  loadingOlder: false,
  unread: 0,
  read: 0,
};

/**
 * Joins a room and returns its messages, with those that are still on their way. The client leaves the room some seconds
 * after the last component that uses it has gone, so that a quick change of pages costs nothing.
 * @param options see `Client.room`; for each one, the first call that sets it counts
 */
export function useMessages<A extends TypedApp, T = Json>(name: TypedRoomName<A>, options?: RoomOptions<T>): AppMessages<A, T>;
export function useMessages<T = Json>(name: string, options?: RoomOptions<T>): Messages<T>;
export function useMessages<T>(name: string, options?: RoomOptions<T>): Omit<Messages<T>, Sending> {
  const room = useClient()?.room<T>(name, options);
  const snapshot = useReadable<RoomSnapshot<T>>(room, INITIAL);
  return useMemo(() => ({ ...snapshot, ...actionsOf(room), loadOlder: room?.loadOlder ?? noClient }), [room, snapshot]);
}

export function actionsOf<T>(room: Room<T> | undefined): RoomActions<T> {
  return {
    send: room?.send ?? noClient,
    sendAll: room?.sendAll ?? noClient,
    ask: room?.ask ?? noClient,
    edit: room?.edit ?? noClient,
    redact: room?.redact ?? noClient,
    stream: room?.stream ?? noClient,
    markRead: room?.markRead ?? noClient,
    markReadUpTo: room?.markReadUpTo ?? noClient,
    rejoin: room?.rejoin ?? noClient,
  };
}
