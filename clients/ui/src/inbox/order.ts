import { byRecency, type RoomInfo } from "@roomkeeper/client";

export const isSilenced = ({ notify }: RoomInfo): boolean => notify?.level === "none" || notify?.mutedUntil !== undefined;

/** Newest first. A line has no time for the replies in its threads, so those with unread ones go to the top. */
export function inInboxOrder(rooms: readonly RoomInfo[]): RoomInfo[] {
  const rankOf = (info: RoomInfo) => (info.threadUnread && !isSilenced(info) ? 0 : 1);
  return byRecency(rooms).sort((one, other) => rankOf(one) - rankOf(other));
}
