/** The inbox, beside the open conversation. */
import { useGrantedRooms, useMessages, useMessenger, useUnsent } from "@roomkeeper/react";
import { type ReactNode, useEffect, useState } from "react";

import { Boundary } from "./boundary.js";
import { useChat } from "./context.js";
import { ConversationPanes } from "./conversation/conversation.js";
import { InboxList } from "./inbox/inbox.js";
import { ConnectionNotice, Frame, Icon, Loading } from "./parts.js";
import { previewOf } from "./preview.js";
import { ChatProvider } from "./provider.js";
import { isListed } from "./rooms.js";
import { Slot } from "./slot.js";
import { ENGLISH } from "./texts.js";
import type { ChatProps } from "./types.js";

/** A whole chat. It fills its parent, or is 600 pixels high if that has no height. */
export function Chat({ className, style, children, ...options }: ChatProps): ReactNode {
  return (
    <Boundary key={options.user} texts={{ ...ENGLISH, ...options.texts }}>
      <ChatProvider {...options}>
        <Frame kind="panel" className={className} style={style}>
          <Workspace />
        </Frame>
        {children}
      </ChatProvider>
    </Boundary>
  );
}

function Workspace() {
  const { place, texts } = useChat();
  return (
    <div className={place.room ? "rk-workspace" : "rk-workspace rk-list-shown"}>
      <InboxList />
      {place.room ? (
        <ChosenRoom key={place.room} room={place.room} />
      ) : (
        <div className="rk-empty rk-welcome">
          <Icon name="thread" />
          <p>{texts.chooseConversation}</p>
        </div>
      )}
    </div>
  );
}

/** Joins only rooms of the inbox: a link must not create a room, or pass an open room off as a private one. */
function ChosenRoom({ room }: { room: string }) {
  const chat = useChat();
  const info = useMessenger().lines.find((info) => info.name === room && isListed(info, chat));
  // The room stays joined when it leaves the inbox, to learn why.
  const [wasListed, setWasListed] = useState(false);
  if (info && !wasListed) setWasListed(true);
  if (!wasListed) return <NotMember room={room} />;
  return (
    <UnlessDeleted room={room} hasSuccessor={info !== undefined}>
      {info ? <ConversationPanes info={info} hasBack /> : <NotMember room={room} />}
    </UnlessDeleted>
  );
}

function NotMember({ room }: { room: string }) {
  const { texts, options } = useChat();
  const { status, refresh } = useGrantedRooms();
  // The backend may have created the room a moment ago.
  const [isRefreshed, setRefreshed] = useState(false);
  useEffect(() => {
    refresh()
      .catch(console.warn)
      .then(() => setRefreshed(true));
  }, [refresh]);
  return (
    <Closed room={room}>
      {status === "live" && isRefreshed ? (
        <>
          <h2>{texts.notMember}</h2>
          <Slot content={options.slots?.notMember?.(room)} input={room} />
        </>
      ) : (
        status !== "failed" && <Loading />
      )}
    </Closed>
  );
}

interface ClosedProps {
  room: string;
  children: ReactNode;
}

function UnlessDeleted({ room, hasSuccessor, children }: ClosedProps & { hasSuccessor: boolean }) {
  const { texts } = useChat();
  const { status, rejoin } = useMessages(room);
  if (status !== "deleted") return children;
  return (
    <Closed room={room}>
      <h2>{texts.conversationDeleted}</h2>
      {hasSuccessor && (
        <button type="button" onClick={rejoin}>
          {texts.openSuccessor}
        </button>
      )}
    </Closed>
  );
}

/** Shown after a removal or a deletion, with the messages that were refused because of it. */
function Closed({ room, children }: ClosedProps) {
  const { texts, goTo } = useChat();
  const { messages, discard } = useUnsent();
  const refused = messages.filter((message) => message.room === room && (message.state === "refused" || message.state === "uncertain"));
  return (
    <div className="rk-empty">
      {children}
      <ConnectionNotice />
      {refused.map((message) => (
        <p key={message.id} role="alert">
          <span>{texts.notSent(previewOf(message) || texts.unsentChange)}</span>{" "}
          <button type="button" onClick={() => discard(message.id)}>
            {texts.discard}
          </button>
        </p>
      ))}
      <button type="button" data-icon="back" onClick={() => goTo({})}>
        {texts.back}
      </button>
    </div>
  );
}
