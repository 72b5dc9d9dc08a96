/** When the focused control disappears or is disabled, the focus moves to the nearest part of the chat that remains. */
import { type RefObject, useEffect } from "react";

import { isTouchScreen } from "./input.js";

const PARTS = "dialog, .rk-pane, .rk-inbox, .rk-panel";
/** They return the focus to their own button, a moment after they have closed. */
const POPUPS = ".rk-menu, .rk-picker";

/** Focuses the message field, or else the inbox's active line, or else the first button. Returns whether any took the focus. */
function focusWithin(part: Element): boolean {
  const selectors = [...(isTouchScreen() ? [] : ["footer textarea"]), '.rk-room[tabindex="0"]', "button"];
  for (const control of selectors.flatMap((selector) => [...part.querySelectorAll<HTMLElement>(selector)])) {
    control.focus({ preventScroll: true });
    if (control.matches(":focus:enabled")) return true;
  }
  return false;
}

export function useFocusFallback(frame: RefObject<HTMLElement | null>): void {
  useEffect(() => {
    const root = frame.current!;
    /** A removed element no longer knows its ancestors, so `parts` lists them, the innermost first. */
    let focused: { control: Element; parts: Element[] } | undefined;
    const isUsable = (control: Element) => control.isConnected && !control.matches(":disabled");

    function remember(event: FocusEvent): void {
      const control = event.target as Element;
      const parts = event.composedPath().filter((node): node is Element => node instanceof Element && node.matches(PARTS));
      focused = control.closest(POPUPS) ? undefined : { control, parts };
    }

    function forget({ target }: FocusEvent): void {
      // Chromium sends this event just before it removes the element.
      queueMicrotask(() => {
        if (focused?.control === target && isUsable(focused.control) && document.activeElement !== target) focused = undefined;
      });
    }

    function restore(): void {
      if (!focused || isUsable(focused.control)) return;
      const { control, parts } = focused;
      focused = undefined;
      const isLost = document.activeElement === document.body || document.activeElement === control;
      // A chat in a frame must not take the focus from the page around it.
      if (isLost && document.hasFocus()) parts.some(focusWithin);
    }

    const observer = new MutationObserver(restore);
    observer.observe(root, { subtree: true, childList: true, attributeFilter: ["disabled"] });
    root.addEventListener("focusin", remember);
    root.addEventListener("focusout", forget);
    return () => {
      observer.disconnect();
      root.removeEventListener("focusin", remember);
      root.removeEventListener("focusout", forget);
    };
  }, [frame]);
}
