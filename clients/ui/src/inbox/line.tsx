/** One conversation in the inbox. */
import type { RoomInfo, UnsentMessage } from "@roomkeeper/client";
import type { Line } from "@roomkeeper/client/messenger";
import type { ReactNode } from "react";

import { useChat } from "../context.js";
import { originOf } from "../message/content.js";
import { Icon } from "../parts.js";
import { usePeople } from "../people.js";
import { previewOf } from "../preview.js";
import { isGroup, useHeading } from "../rooms.js";

export const unreadIn = ({ unread, threadUnread = 0 }: RoomInfo): number => unread + threadUnread;

function Preview({ last, title }: { last: NonNullable<RoomInfo["last"]>; title: string }) {
  const { user, texts } = useChat();
  const from = originOf(last)?.from;
  const personOf = usePeople(from ? [from] : []);
  if (last.kind === "gap") return <span>{from ? texts.messageDeleted : texts.messageUnreadable}</span>;
  const name = from === user ? texts.you : personOf(last.from).name;
  return (
    <>
      {name !== title && (
        <>
          <bdi>{name}</bdi>
          <span>: </span>
        </>
      )}
      <span>{previewOf(last) || "…"}</span>
    </>
  );
}

function UnsentPreview({ message }: { message: UnsentMessage }) {
  const { texts } = useChat();
  const text = previewOf(message);
  if (message.state === "refused") return <span className="rk-failed">{texts.notSent(text || texts.unsentChange)}</span>;
  if (message.state === "uncertain") return <span className="rk-failed">{texts.possiblyNotSent}</span>;
  return <span>{`${texts.you}: ${text || "…"}`}</span>;
}

function Sign({ icon, label }: { icon: "muted" | "pin" | "waiting"; label: string }) {
  return (
    <span className="rk-sign" data-icon={icon} role="img" aria-label={label} title={label}>
      <Icon name={icon} />
    </span>
  );
}

export function LineButton({ line, tabIndex }: { line: Line; tabIndex: number }) {
  const { texts, formats, place, goTo } = useChat();
  const { name, mentions = 0, last, time, unsent, isMuted, isPinned } = line;
  const { title, subtitle, partnerName, icon } = useHeading(line);
  const unread = unreadIn(line);

  function preview(): ReactNode {
    if (unsent) return <UnsentPreview message={unsent} />;
    // `last` is never a reply in a thread, so it would not explain the count.
    if (line.threadUnread && line.unread === 0) return texts.unreadReplies(unread);
    if (last) return <Preview last={last} title={partnerName || title} />;
    if (subtitle !== partnerName) return subtitle;
    return isGroup(line) && line.memberCount !== undefined && texts.memberCount(line.memberCount);
  }

  return (
    <button
      type="button"
      className={isMuted ? "rk-room rk-muted" : "rk-room"}
      data-room={name}
      aria-current={name === place.room}
      tabIndex={tabIndex}
      onClick={() => goTo({ room: name })}
    >
      <span className="rk-room-icon">{icon}</span>
      <span className="rk-summary">
        <span>
          <bdi className="rk-title">
            <span>{title}</span>
            {partnerName && <small>{` · ${partnerName}`}</small>}
          </bdi>
          {isMuted && <Sign icon="muted" label={texts.muted} />}
          {isPinned && <Sign icon="pin" label={texts.pinned} />}
          {time !== undefined && <time dir="auto">{formats.briefly(time)}</time>}
        </span>
        <span>
          <small dir="auto">{preview()}</small>
          {(unsent?.state === "queued" || unsent?.state === "sending") && <Sign icon="waiting" label={texts.waiting} />}
          {mentions > 0 && <b title={texts.unreadMentions}>{`@${mentions}`}</b>}
          {unread > 0 && <mark title={texts.unreadMessages}>{unread > 999 ? "999+" : unread}</mark>}
        </span>
      </span>
    </button>
  );
}
