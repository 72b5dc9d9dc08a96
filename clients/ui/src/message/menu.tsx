import { Content, Item, Portal, Root, Trigger } from "@radix-ui/react-dropdown-menu";
import { type KeyboardEvent, useRef, useState } from "react";

import { IconButton } from "../parts.js";
import { Slot } from "../slot.js";
import type { ChatAction } from "../types.js";

interface MenuProps {
  icon: "react" | "more";
  label: string;
  items: readonly ChatAction[];
  tabIndex: number;
  /** Called when the menu is gone, so that the action can move the focus. */
  onClosed: (chosen: ChatAction | undefined) => void;
}

export function Menu({ icon, label, items, tabIndex, onClosed }: MenuProps) {
  const [trigger, setTrigger] = useState<HTMLButtonElement | null>(null);
  const chosen = useRef<ChatAction>(undefined);
  // The list would cut the menu off, and outside the frame it would lack the theme.
  const frame = trigger?.closest(".rk") ?? null;
  const isRightToLeft = trigger?.closest("[dir]")?.getAttribute("dir") === "rtl";

  function onKeyDown(event: KeyboardEvent): void {
    event.stopPropagation();
    // Reactions stand in a row.
    if (icon !== "react" || (event.key !== "ArrowLeft" && event.key !== "ArrowRight")) return;
    const { nextElementSibling, previousElementSibling } = event.target as HTMLElement;
    const neighbour = (event.key === "ArrowLeft") === isRightToLeft ? nextElementSibling : previousElementSibling;
    (neighbour as HTMLElement | null)?.focus();
  }

  function finish(event: Event): void {
    event.preventDefault();
    onClosed(chosen.current);
    chosen.current = undefined;
  }

  return (
    // A modal menu would restyle the host page's body.
    <Root modal={false} dir={isRightToLeft ? "rtl" : "ltr"}>
      <Trigger asChild>
        <IconButton ref={setTrigger} icon={icon} label={label} tabIndex={tabIndex} />
      </Trigger>
      <Portal container={frame}>
        <Content
          className={`rk-menu rk-menu-${icon}`}
          align="end"
          sideOffset={6}
          collisionBoundary={frame}
          collisionPadding={8}
          loop
          onKeyDown={onKeyDown}
          onCloseAutoFocus={finish}
        >
          {items.map((item) => (
            <Item
              key={item.label}
              onSelect={() => {
                chosen.current = item;
              }}
            >
              {icon === "more" && (
                <span className="rk-icon">
                  <Slot content={item.icon} />
                </span>
              )}
              <span>{item.label}</span>
            </Item>
          ))}
        </Content>
      </Portal>
    </Root>
  );
}
