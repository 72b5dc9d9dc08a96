/** One conversation, beside its open thread. */
import type { RoomInfo } from "@roomkeeper/client";
import type { ReactNode } from "react";

import { useChat } from "../context.js";
import { useAction } from "../errors.js";
import { isComposing } from "../input.js";
import { Frame, Icon, IconButton, PlaceLink, Problem } from "../parts.js";
import { useHeading, useRoomInfo } from "../rooms.js";
import { Slot } from "../slot.js";
import type { Styled } from "../types.js";
import { Pane } from "./pane.js";

/** A room's header, messages and composer. Its threads open within it. */
export function Conversation({ room, ...styled }: Styled & { room: string }): ReactNode {
  const info = useRoomInfo(room);
  return (
    <Frame kind="panel" {...styled}>
      <ConversationPanes key={room} info={info} hasBack={false} />
    </Frame>
  );
}

/** The message with the id `thread`, its replies, and a composer. */
export function Thread({ room, thread, ...styled }: Styled & { room: string; thread: string }): ReactNode {
  const { texts } = useChat();
  const info = useRoomInfo(room);
  return (
    <Frame kind="panel" {...styled}>
      <section key={`${room} ${thread}`} className="rk-pane" aria-label={texts.thread}>
        <Pane info={info} thread={thread} />
      </section>
    </Frame>
  );
}

interface PanesProps {
  info: RoomInfo;
  hasBack: boolean;
}

function Header({ info, hasBack }: PanesProps) {
  const { texts, options, goTo } = useChat();
  const { title, subtitle, icon } = useHeading(info);
  const { error, isBusy, run } = useAction();
  return (
    <>
      <header>
        {hasBack && <IconButton icon="back" label={texts.back} onClick={() => goTo({})} />}
        {icon}
        <hgroup>
          <h2 dir="auto">{title}</h2>
          {subtitle && (
            <p dir="auto" title={subtitle}>
              {subtitle}
            </p>
          )}
        </hgroup>
        {options.roomActions?.(info).map((action, index) => (
          <button
            // A button keeps the focus when "Block" becomes "Unblock".
            key={index}
            type="button"
            {...(action.icon ? { className: "rk-quiet", "aria-label": action.label, title: action.label } : {})}
            onClick={() => isBusy || run(action.run)}
          >
            <Slot content={action.icon ?? action.label} />
          </button>
        ))}
      </header>
      <Problem>{error}</Problem>
    </>
  );
}

/** Only reading a thread clears its replies, and its first message may be far up. This leads to one such thread after another. */
function UnreadReplies({ info: { name, threads = [], threadUnread = 0 }, open }: { info: RoomInfo; open: string | undefined }) {
  const { texts, goTo } = useChat();
  const next = threads.find(({ root }) => root !== open);
  if (!next) return null;
  const count = threadUnread - (threads.find(({ root }) => root === open)?.unread ?? 0);
  return (
    <button type="button" className="rk-unread-replies" onClick={() => goTo({ room: name, thread: next.root })}>
      <Icon name="thread" />
      <span>{texts.unreadReplies(count)}</span>
    </button>
  );
}

export function ConversationPanes({ info, hasBack }: PanesProps) {
  const { texts, place, goTo } = useChat();
  const room = info.name;
  const thread = place.room === room ? place.thread : undefined;
  const closeThread = () => goTo({ room });
  return (
    <div className="rk-conversation">
      <section className="rk-pane" aria-label={texts.conversation}>
        <Header info={info} hasBack={hasBack} />
        <UnreadReplies info={info} open={thread} />
        <Pane info={info} />
      </section>
      {thread && (
        <section
          key={thread}
          className="rk-pane"
          aria-label={texts.thread}
          onKeyDown={(event) => event.key === "Escape" && !isComposing(event) && closeThread()}
        >
          <header>
            <h2>{texts.thread}</h2>
            <PlaceLink to={{ room, message: thread }}>{texts.showInConversation}</PlaceLink>
            <IconButton icon="close" label={texts.closeThread} onClick={closeThread} />
          </header>
          <Pane info={info} thread={thread} />
        </section>
      )}
    </div>
  );
}
