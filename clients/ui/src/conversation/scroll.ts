/** Keeps the reader's place in a virtualised list whose rows arrive at both ends and change their height. */
import { useLayoutEffect, useRef, useState } from "react";
import type { VirtualizerHandle } from "virtua";

import { mayTakeFocus } from "../focus.js";
import { useWatching } from "./watching.js";

const REPORT_INTERVAL_MS = 100;
/** Scroll positions are rounded. */
const END_TOLERANCE_PX = 4;
/** Below the end of any list, however its rows grow. The browser stops at the end. */
const BEYOND_END_PX = 10_000_000;

/** A row to bring into view. Heights are estimates until rows have rendered, so that takes several steps. */
interface Goal {
  id: string;
  align: "start" | "center" | "nearest";
  offset?: number;
  shouldFocus?: boolean;
  /** Set while the list is too short to put the row there, and nobody watches. The list then follows its end only until it can. */
  isWaiting?: boolean;
}

/**
 * Each row needs an element with the attribute `data-id`.
 * @param onSeen receives the indexes of the first and last row on the screen, unless the list is hidden
 */
export function useScroll(rows: readonly { id: string }[], hasNewer: boolean, onSeen: (first: number, last: number) => void) {
  const viewport = useRef<HTMLDivElement>(null);
  const list = useRef<VirtualizerHandle>(null);
  const goal = useRef<Goal | "end" | undefined>("end");
  const topRow = useRef<Goal>(undefined);
  const lastScrollTop = useRef(0);
  /** The virtualiser repeats its last scroll while it measures rows, until it gets another one. */
  const mayReturnToRow = useRef(false);
  const timer = useRef<number>(undefined);
  const [isFollowing, setFollowing] = useState(true);
  const isWatched = useWatching(viewport, approachGoal);
  const committed = useRef({ rows, report });
  const hasNewStart = rows[0]?.id !== committed.current.rows[0]?.id;
  const hasNewEnd = rows.at(-1)?.id !== committed.current.rows.at(-1)?.id;

  function setGoal(next: typeof goal.current): void {
    goal.current = next;
    setFollowing(next === "end");
  }

  /** The virtualiser hides a row until it is measured, and a narrow screen hides whole lists. */
  function visibleRow(id: string | undefined): HTMLElement | undefined {
    const element = viewport.current?.querySelector<HTMLElement>(`[data-id="${id}"]`);
    return element && getComputedStyle(element).visibility === "visible" ? element : undefined;
  }

  function isAtEnd(): boolean {
    const { scrollHeight, scrollTop, clientHeight } = viewport.current!;
    return !hasNewer && scrollHeight - scrollTop - clientHeight < END_TOLERANCE_PX;
  }

  function report(): void {
    timer.current = undefined;
    if (!viewport.current || !list.current) return;
    const { scrollTop, clientHeight } = viewport.current;
    const first = list.current.findItemIndex(scrollTop);
    const bottom = list.current.findItemIndex(scrollTop + clientHeight - END_TOLERANCE_PX);
    // After rows were prepended, the virtualiser renders no others until the position changes, which a scrollbar held at the top prevents.
    const last = first + rows.slice(first, bottom + 1).findLastIndex(({ id }) => visibleRow(id));
    if (rows.length > 0 && (last < first || (last < bottom && scrollTop > 0))) return;
    if (typeof goal.current === "object" && (last < bottom || !visibleRow(goal.current.id))) return;
    settleGoal();
    onSeen(first, last);
  }

  function settleGoal(): void {
    if (goal.current === "end") return;
    if (!isAtEnd()) setGoal(undefined);
    else if (!goal.current || isWatched()) setGoal("end");
    else {
      goal.current.isWaiting = true;
      setFollowing(true);
    }
  }

  function reportSoon(): void {
    timer.current ??= window.setTimeout(() => committed.current.report(), REPORT_INTERVAL_MS);
  }

  function approachGoal(): void {
    const target = goal.current;
    if (!viewport.current) return;
    if (target === "end") {
      if (mayReturnToRow.current) list.current?.scrollTo(BEYOND_END_PX);
      mayReturnToRow.current = false;
      viewport.current.scrollTop = viewport.current.scrollHeight;
      lastScrollTop.current = viewport.current.scrollTop;
    } else if (target) {
      const index = committed.current.rows.findLastIndex(({ id }) => id === target.id);
      mayReturnToRow.current ||= index >= 0;
      if (index < 0) setGoal(undefined);
      else list.current?.scrollToIndex(index, target);
      const element = target.shouldFocus && visibleRow(target.id);
      if (element) {
        target.shouldFocus = false;
        if (mayTakeFocus(element)) element.focus({ preventScroll: true });
      }
    }
    reportSoon();
  }

  function onScroll(): void {
    const { scrollTop } = viewport.current!;
    const isHeldAtEnd = goal.current === "end" || goal.current?.isWaiting;
    if (isHeldAtEnd && scrollTop < lastScrollTop.current && !isAtEnd()) setGoal(undefined);
    else if (!goal.current && isAtEnd()) setGoal("end");
    lastScrollTop.current = scrollTop;
    const index = list.current!.findItemIndex(scrollTop);
    topRow.current = rows[index] && { id: rows[index].id, align: "start", offset: scrollTop - list.current!.getItemOffset(index) };
    reportSoon();
  }

  function scrollTo(target: Goal | "end"): void {
    setGoal(target);
    approachGoal();
  }

  useLayoutEffect(() => {
    const hasChanged = rows !== committed.current.rows;
    committed.current = { rows, report };
    // Following the end of an incomplete list would load and skip every page.
    if (hasNewer && goal.current === "end") setGoal(undefined);
    // New rows would push a message off the screen while the user edits it.
    if (hasNewEnd && goal.current === "end" && viewport.current?.querySelector("textarea:focus")) setGoal(undefined);
    // The virtualiser compensates for a change at one end only. A full window also drops rows at the other.
    if (hasNewStart && hasNewEnd) goal.current ??= topRow.current;
    if (hasChanged || goal.current !== "end") approachGoal();
    else reportSoon();
  });

  return {
    viewport,
    virtualizer: { ref: list, shift: hasNewStart && !hasNewEnd, onScroll, onResize: () => queueMicrotask(approachGoal) },
    /** Whether the list stays at its end as rows arrive. */
    isFollowing,
    isWatched,
    scrollTo,
  };
}
