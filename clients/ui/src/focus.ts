/** When the chat may take the focus, and where the focus moves when its control disappears. */
import { type RefObject, useEffect } from "react";

import { isTouchScreen } from "./input.js";

const PARTS = "dialog, .rk-pane, .rk-inbox, .rk-panel";
/** They return the focus to their own button, a moment after they have closed. */
const POPUPS = ".rk-menu, .rk-picker";
/** A page may open a conversation from these. An element that has the focus without them hides a closed shadow root. */
const OPENERS = "a, button, summary, input, [tabindex]";
/** The user operates these with keys. */
const FIELDS = `:read-write, input:not([type=button], [type=submit], [type=image]), select, iframe, canvas, audio, video,
  [role=combobox], [role=listbox], [role=textbox], [role=slider], [role=spinbutton]`;

/** Whether a control of the chat may take the focus without being asked: not while the user is in a field of the page around it. */
export function mayTakeFocus(control: Element): boolean {
  const isInUnfocusedFrame = window !== window.top && !document.hasFocus();
  // A frame cannot see into a page of another origin.
  const page = isInUnfocusedFrame ? window.frameElement?.ownerDocument : document;
  if (!page) return false;
  const root = control.getRootNode();
  let active = (root instanceof ShadowRoot && root.activeElement) || page.activeElement;
  while (active?.shadowRoot?.activeElement) active = active.shadowRoot.activeElement;
  return !active || active.matches("body, .rk *") || (active.matches(OPENERS) && !active.matches(FIELDS));
}

/** Focuses the message field, or else the inbox's active line, or else the first button. Returns whether any took the focus. */
function focusWithin(part: Element): boolean {
  const selectors = [...(isTouchScreen() ? [] : ["footer textarea"]), '.rk-room[tabindex="0"]', "button"];
  for (const control of selectors.flatMap((selector) => [...part.querySelectorAll<HTMLElement>(selector)])) {
    control.focus({ preventScroll: true });
    if (control.matches(":focus:enabled")) return true;
  }
  return false;
}

/** When the focused control disappears or is disabled, the focus moves to the nearest part of the chat that remains. */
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
