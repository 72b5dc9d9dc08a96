/** Where a message's actions, a menu or a picker open. */
import { type RefObject, useLayoutEffect, useState } from "react";

import { isTouchScreen } from "../input.js";

const GAP_PX = 6;
/** On a touch screen, with its margin. */
const TOOLBAR_PX = 56;
/** A message that leaves less room than this on both sides has to be covered. */
const ROOM_MIN_PX = 150;

export interface Placement {
  side: "top" | "bottom";
  sideOffset: number;
}

/** On a touch screen, a popup keeps clear of the message that its control belongs to. It opens above the actions if it fits there. */
export function placementFor(control: Element | null, heightPx: number): Placement {
  const usual: Placement = { side: "bottom", sideOffset: GAP_PX };
  const message = control?.closest(".rk-message")?.getBoundingClientRect();
  if (!control || !message || !isTouchScreen()) return usual;
  const own = control.getBoundingClientRect();
  const frame = control.closest(".rk")!.getBoundingClientRect();
  const top = Math.min(own.top, message.top);
  const bottom = Math.max(own.bottom, message.bottom);
  const roomAbove = top - frame.top;
  const roomBelow = frame.bottom - bottom;
  if (Math.max(roomAbove, roomBelow) < Math.min(heightPx, ROOM_MIN_PX)) return usual;
  if (roomAbove >= Math.min(heightPx + 3 * GAP_PX, roomBelow)) return { side: "top", sideOffset: own.top - top + GAP_PX };
  return { side: "bottom", sideOffset: bottom - own.bottom + GAP_PX };
}

/** Whether the list's upper edge would cut off the actions of a tapped message. */
export function useLacksRoomAbove(toolbar: RefObject<HTMLElement | null>): boolean {
  const [lacksRoom, setLacksRoom] = useState(false);
  useLayoutEffect(() => {
    const message = toolbar.current!.closest(".rk-message")!;
    const log = message.closest(".rk-log");
    if (!log || !isTouchScreen()) return;
    const measure = () => setLacksRoom(message.getBoundingClientRect().top - log.getBoundingClientRect().top < TOOLBAR_PX);
    measure();
    message.addEventListener("focus", measure);
    return () => message.removeEventListener("focus", measure);
  }, [toolbar]);
  return lacksRoom;
}

/** Slides the actions along their message where an edge of the list would cut them off. `isBelow` says where they start. */
export function useStayInSight(toolbar: RefObject<HTMLElement | null>, isBelow: boolean): void {
  useLayoutEffect(() => {
    const actions = toolbar.current!;
    const message = actions.closest(".rk-message")!;
    const log = message.closest(".rk-log");
    if (!log) return;
    const slide = (): void => {
      if (!actions.offsetParent) return;
      actions.style.translate = "";
      const own = actions.getBoundingClientRect();
      const track = message.getBoundingClientRect();
      const list = log.getBoundingClientRect();
      const downPx = Math.max(0, Math.min(list.top - own.top, track.bottom - own.bottom));
      // At the lower edge, the button "Jump to latest" would cover them.
      const upPx = own.bottom > list.bottom ? own.top - Math.max(list.top, track.top) : 0;
      actions.style.translate = `0 ${isBelow ? -upPx : downPx}px`;
    };
    slide();
    const listening = new AbortController();
    const { signal } = listening;
    log.addEventListener("scroll", slide, { signal, passive: true });
    for (const type of ["pointerenter", "focusin"]) message.addEventListener(type, slide, { signal });
    return () => listening.abort();
  }, [toolbar, isBelow]);
}
