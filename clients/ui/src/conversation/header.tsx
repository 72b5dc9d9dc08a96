/** A conversation's name, and what the user can do with it. */
import type { Line } from "@roomkeeper/client/messenger";
import { useLayoutEffect, useRef, useState } from "react";

import { useChat } from "../context.js";
import { useAction } from "../errors.js";
import { RoomMenu } from "../inbox/menu.js";
import { useBlocking } from "../members/blocks.js";
import { GroupDetails } from "../members/details.js";
import { useBackend } from "../members/requests.js";
import { IconButton, Problem } from "../parts.js";
import { isGroup, useHeading } from "../rooms.js";
import { Slot } from "../slot.js";
import type { ChatAction } from "../types.js";

/** Estimates: for Back, the picture, a short name and the menu; for a button without a text; and for a letter. */
const RESERVED_PX = 290;
const BUTTON_PX = 45;
const LETTER_PX = 8;

/** How many of the actions fit beside the name. The others go into the menu. */
function countFitting(actions: readonly ChatAction[], widthPx: number): number {
  let leftPx = widthPx - RESERVED_PX;
  for (const [index, { icon, label }] of actions.entries()) {
    leftPx -= BUTTON_PX + (icon ? 0 : label.length * LETTER_PX);
    if (leftPx < 0) return index;
  }
  return actions.length;
}

export function Header({ line, hasBack }: { line: Line; hasBack: boolean }) {
  const { texts, options, goTo } = useChat();
  const { title, subtitle, icon } = useHeading(line);
  const { error, isBusy, run } = useAction();
  const send = useBackend();
  const blocking = useBlocking(line.partner);
  const [showsDetails, setShowsDetails] = useState(false);
  const header = useRef<HTMLElement>(null);
  const [widthPx, setWidthPx] = useState(0);
  useLayoutEffect(() => {
    const element = header.current!;
    const measure = () => setWidthPx(element.offsetWidth);
    const observer = new ResizeObserver(measure);
    observer.observe(element);
    measure();
    return () => observer.disconnect();
  }, []);

  const hasDetails = send !== undefined && isGroup(line);
  const actions = options.roomActions?.(line) ?? [];
  const fitting = countFitting(actions, widthPx - (hasDetails ? BUTTON_PX : 0));
  const secondLine = subtitle || (hasDetails && line.memberCount ? texts.memberCount(line.memberCount) : "");
  const choose = (action: ChatAction) => isBusy || run(action.run);
  return (
    <>
      <header ref={header}>
        {hasBack && <IconButton icon="back" label={texts.back} onClick={() => goTo({})} />}
        {icon}
        <hgroup>
          <h2 dir="auto">{title}</h2>
          {secondLine && (
            <p dir="auto" title={secondLine}>
              {secondLine}
            </p>
          )}
        </hgroup>
        {actions.slice(0, fitting).map((action, index) => (
          <button
            // A button keeps the focus when "Block" becomes "Unblock".
            key={index}
            type="button"
            {...(action.icon ? { className: "rk-quiet", "aria-label": action.label, title: action.label } : {})}
            onClick={() => choose(action)}
          >
            <Slot content={action.icon ?? action.label} />
          </button>
        ))}
        {hasDetails && <IconButton icon="members" label={texts.groupDetails} onClick={() => setShowsDetails(true)} />}
        <RoomMenu line={line} more={[...actions.slice(fitting), ...blocking.items]} onChoose={choose} />
      </header>
      <Problem>{error}</Problem>
      {blocking.dialog}
      {showsDetails && send && <GroupDetails line={line} send={send} onClose={() => setShowsDetails(false)} />}
    </>
  );
}
