/** The lines of the inbox. It renders only those near the screen, and those that a key can reach from the active one. */
import type { Line } from "@roomkeeper/client/messenger";
import { type KeyboardEvent, memo, type RefObject, useCallback, useLayoutEffect, useRef, useState } from "react";
import { Virtualizer } from "virtua";

import { useChat } from "../context.js";
import { useLatest } from "../latest.js";
import type { ChatAction } from "../types.js";
import { LineButton } from "./line.js";
import { RoomMenu } from "./menu.js";

/** As in inbox.css. */
const LINE_PX = 56;

interface EntryProps {
  line: Line;
  /** Only the active line and its menu are in the tab order. */
  isActive: boolean;
  onChoose: (action: ChatAction) => void;
}

const Entry = memo(function Entry({ line, isActive, onChoose }: EntryProps) {
  return (
    <>
      <LineButton line={line} tabIndex={isActive ? 0 : -1} />
      <RoomMenu line={line} tabIndex={isActive ? 0 : -1} onChoose={onChoose} />
    </>
  );
});

interface ListProps {
  lines: readonly Line[];
  /** The list is the first thing in it. */
  scroller: RefObject<HTMLDivElement | null>;
  onChoose: (action: ChatAction) => void;
}

export function LineList({ lines, scroller, onChoose }: ListProps) {
  const { place } = useChat();
  const list = useRef<HTMLDivElement>(null);
  const [focused, setFocused] = useState({ room: place.room, index: 0 });
  // When the active line is archived, the one in its place becomes active.
  const found = lines.findIndex(({ name }) => name === focused.room);
  const active = found >= 0 ? found : Math.min(focused.index, lines.length - 1);
  const mounted = [...new Set([0, active - 1, active, active + 1, lines.length - 1])].filter((index) => lines[index]);

  function focusLine(room: string | undefined, options?: FocusOptions): void {
    if (room !== undefined) list.current!.querySelector<HTMLElement>(`[data-room="${CSS.escape(room)}"]`)?.focus(options);
  }

  // Closing a conversation returns the focus to its line.
  const lastRoom = useRef(place.room);
  useLayoutEffect(() => {
    if (document.activeElement === document.body && !place.room) focusLine(lastRoom.current, { preventScroll: true });
    lastRoom.current = place.room;
  }, [place.room]);

  function onKeyDown(event: KeyboardEvent): void {
    if (event.key !== "Home" && event.key !== "End") return;
    event.preventDefault();
    focusLine(lines.at(event.key === "Home" ? 0 : -1)?.name);
  }

  const latestChoose = useLatest(onChoose);
  const choose = useCallback((action: ChatAction) => latestChoose.current(action), [latestChoose]);

  return (
    // biome-ignore lint/a11y/useSemanticElements: the virtualiser puts its own elements between the list and its items.
    <div ref={list} role="list" onKeyDown={onKeyDown}>
      <Virtualizer data={lines} scrollRef={scroller} itemSize={LINE_PX} keepMounted={mounted}>
        {(line, index) => (
          // biome-ignore lint/a11y/useSemanticElements: as above.
          <div
            key={line.name}
            className="rk-entry"
            role="listitem"
            aria-posinset={index + 1}
            aria-setsize={lines.length}
            onFocus={() => setFocused({ room: line.name, index })}
          >
            <Entry line={line} isActive={index === active} onChoose={choose} />
          </div>
        )}
      </Virtualizer>
    </div>
  );
}
