import { Content, Item, Portal, Root, Trigger } from "@radix-ui/react-dropdown-menu";
import { type KeyboardEvent, useRef, useState } from "react";

import { IconButton } from "../parts.js";
import { Slot } from "../slot.js";
import type { ChatAction } from "../types.js";
import { type Placement, placementFor } from "./placement.js";

/** An item's height on a touch screen, with its share of the padding. */
const ITEM_PX = 50;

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
  const [placement, setPlacement] = useState<Placement>();
  const chosen = useRef<ChatAction>(undefined);
  // The list would cut the menu off, and outside the frame it would lack the theme.
  const frame = trigger?.closest(".rk") ?? null;
  const isRightToLeft = trigger?.closest("[dir]")?.getAttribute("dir") === "rtl";

  const heightPx = ITEM_PX * (icon === "react" ? 1 : items.length);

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
    <Root
      modal={false}
      dir={isRightToLeft ? "rtl" : "ltr"}
      onOpenChange={(isOpen) => isOpen && setPlacement(placementFor(trigger, heightPx))}
    >
      <Trigger asChild>
        <IconButton ref={setTrigger} icon={icon} label={label} tabIndex={tabIndex} />
      </Trigger>
      <Portal container={frame}>
        <Content
          className={`rk-menu rk-menu-${icon}`}
          align="end"
          {...placement}
          collisionBoundary={frame}
          collisionPadding={8}
          loop
          onKeyDown={onKeyDown}
          onCloseAutoFocus={finish}
        >
          {items.map((item) => (
            <Item
              key={item.label}
              title={icon === "react" && item.icon ? item.label : undefined}
              onSelect={() => {
                chosen.current = item;
              }}
            >
              {(icon === "more" || item.icon) && (
                <span className="rk-icon">
                  <Slot content={item.icon} />
                </span>
              )}
              <span className={icon === "react" && item.icon ? "rk-unseen" : undefined}>{item.label}</span>
            </Item>
          ))}
        </Content>
      </Portal>
    </Root>
  );
}
