/** The menu of a conversation, on its line and in its header. */
import { type Line, messengerOf } from "@roomkeeper/client/messenger";
import { useClient } from "@roomkeeper/react";
import { useRef, useSyncExternalStore } from "react";

import { useChat } from "../context.js";
import { Menu } from "../message/menu.js";
import { Icon } from "../parts.js";
import type { ChatAction } from "../types.js";

interface RoomMenuProps {
  line: Line;
  /** They follow Pin, Mute and Archive. */
  more?: readonly ChatAction[];
  tabIndex?: number;
  onChoose: (action: ChatAction) => void;
}

export function RoomMenu({ line, more = [], tabIndex = 0, onChoose }: RoomMenuProps) {
  const { texts } = useChat();
  const { subscribe, getSnapshot, pin, mute, archive } = messengerOf(useClient()!);
  // `useMessenger` would render every menu again when any line changes.
  const canOrganize = useSyncExternalStore(subscribe, () => getSnapshot().canOrganize);
  const holder = useRef<HTMLSpanElement>(null);
  const { name, isPinned, isMuted } = line;
  const isArchived = line.folder === "archive";
  const pinning = { label: isPinned ? texts.unpin : texts.pin, icon: <Icon name="pin" />, run: () => pin(name, !isPinned) };
  const muting = { label: isMuted ? texts.unmute : texts.mute, icon: <Icon name="muted" />, run: () => mute(name, !isMuted) };
  const archiving = {
    label: isArchived ? texts.unarchive : texts.archive,
    icon: <Icon name="archive" />,
    run: () => archive(name, !isArchived),
  };
  // A room without a grant has no line to organize.
  const own = !line.actions ? [] : canOrganize ? [pinning, muting, archiving] : [muting];
  const items = [...own, ...more];
  if (items.length === 0) return null;

  function onClosed(chosen: ChatAction | undefined): void {
    // A click elsewhere has already moved the focus.
    if (document.activeElement === document.body) holder.current?.querySelector("button")?.focus({ preventScroll: true });
    if (chosen) onChoose(chosen);
  }

  return (
    <span ref={holder} className="rk-room-menu">
      <Menu icon="more" label={texts.roomMenu} items={items} tabIndex={tabIndex} onClosed={onClosed} />
    </span>
  );
}
