/** How a room is named and pictured. */
import type { RoomInfo } from "@roomkeeper/client";
import { useGrantedRooms } from "@roomkeeper/react";
import type { ReactNode } from "react";

import { Portrait } from "./avatar.js";
import { type ChatState, useChat } from "./context.js";
import { usePeople } from "./people.js";
import { Slot } from "./slot.js";
import type { Person } from "./types.js";

interface Heading {
  title: string;
  subtitle: string;
  /** Tells apart conversations of two that share a title, such as those about one listing. */
  partnerName: string;
  icon: ReactNode;
}

/** A manager can put any JSON into a room's `meta`. */
const textOf = (value: unknown): string => (typeof value === "string" ? value.trim() : "");

/** The users whose names a heading needs. */
export function namedIn({ firstMembers = [], memberCount, meta }: RoomInfo, user: string): string[] {
  return memberCount === 2 || !textOf(meta?.["title"]) ? firstMembers.filter((member) => member !== user) : [];
}

export function headingOf(info: RoomInfo, { user, options, formats, texts }: ChatState, personOf: (id: string) => Person): Heading {
  const { name, meta = {}, memberCount = 0 } = info;
  const custom = options.describeRoom?.(info);
  const others = namedIn(info, user);
  const names = others.map((id) => personOf(id).name);
  // A direct conversation's name is a hash.
  const fallback = meta["direct"] === true ? texts.onlyYou : name;
  const title = custom?.title ?? (textOf(meta["title"]) || formats.names(names, memberCount - 1) || fallback);
  const partner = memberCount === 2 ? others[0] : undefined;
  const face = partner === undefined ? { name: title } : personOf(partner);
  const partnerName = face.name === title || custom?.title !== undefined ? "" : face.name;
  const portrait = <Portrait seed={partner ?? name} name={face.name} avatar={textOf(meta["picture"]) || face.avatar} />;
  return {
    title,
    partnerName,
    subtitle: custom?.subtitle ?? (textOf(meta["topic"]) || partnerName),
    icon: <Slot content={custom?.icon ?? portrait} />,
  };
}

export function useHeading(info: RoomInfo): Heading {
  const chat = useChat();
  return headingOf(info, chat, usePeople(namedIn(info, chat.user)));
}

export const isListed = (info: RoomInfo, { options }: ChatState): boolean => options.describeRoom?.(info) !== null;

/** A room without grants has no line in the inbox. */
export const unlistedRoom = (name: string): RoomInfo => ({ name, messages: 0, unread: 0 });

export function useRoomInfo(room: string): RoomInfo {
  return useGrantedRooms().rooms.find(({ name }) => name === room) ?? unlistedRoom(room);
}

export const isManagerOf = ({ actions }: RoomInfo): boolean => actions?.includes("manage") ?? false;

export const canWriteIn = ({ actions, restrictedUntil }: RoomInfo): boolean =>
  restrictedUntil === undefined && (actions?.includes("publish") ?? true);
