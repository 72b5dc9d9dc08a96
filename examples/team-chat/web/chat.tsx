/** One conversation, beside its open thread. */
import type { RoomInfo } from "@roomkeeper/client";
import { useGrants } from "@roomkeeper/react";
import { useEffect, useState } from "react";

import { BACKEND, type Conversation } from "../app/model.ts";
import { Members } from "./dialogs.tsx";
import { Pane } from "./pane.tsx";
import { Avatar, Icon, IconButton } from "./parts.tsx";
import { goTo, INBOX, PlaceLink, usePlace } from "./place.tsx";
import { closeNotifications } from "./push.ts";
import { Settings } from "./settings.tsx";

interface ChatProps {
  /** The room's line in the inbox. */
  info: RoomInfo;
  conversation: Conversation;
  users: string[];
}

export function Chat({ info, conversation, users }: ChatProps) {
  const { room, kind, title, topic } = conversation;
  const { thread } = usePlace();
  const access = useGrants(room);
  const members = access.grants.filter(({ user }) => user !== BACKEND);
  const isManager = info.actions?.includes("manage") ?? false;
  const [dialog, setDialog] = useState<"members" | "settings">();
  const name = kind === "direct" ? title : `#${title}`;
  const start =
    kind === "direct" ? `Only you and ${title} are in this conversation.` : `This is the start of the ${kind} channel ${title}.`;
  const paneProps = { room, users, isManager, mutedUntil: info.restrictedUntil };
  const closeThread = () => goTo({ room });
  const closeDialog = () => setDialog(undefined);

  const isRead = info.unread === 0 && !info.mentions;
  useEffect(() => {
    if (isRead) closeNotifications(room).catch(console.error);
  }, [room, isRead]);

  return (
    <main className={thread ? "chat with-thread" : "chat"}>
      <section className="pane" aria-label="Conversation">
        <header>
          <IconButton icon="back" label="All conversations" onClick={() => goTo(INBOX)} />
          {kind === "direct" ? <Avatar user={title} /> : <Icon name={kind} />}
          <hgroup>
            <h2>{title}</h2>
            {topic && <p title={topic}>{topic}</p>}
          </hgroup>
          <IconButton icon="settings" label="Settings" onClick={() => setDialog("settings")} />
          {kind !== "direct" && (
            <button type="button" onClick={() => setDialog("members")}>
              <Icon name="members" /> {members.length || ""}
              {access.hasMore && "+"} <span className="unseen">Members</span>
            </button>
          )}
        </header>
        <Pane
          {...paneProps}
          partner={kind === "direct" && info.receipts ? title : undefined}
          label={`Message ${name}`}
          introduction={`${start} Mention @bot to ask the bot.`}
        />
      </section>
      {thread && (
        <section
          key={thread}
          className="pane"
          aria-label="Thread"
          onKeyDown={({ key, nativeEvent }) => key === "Escape" && !nativeEvent.isComposing && closeThread()}
        >
          <header>
            <h2>Thread</h2>
            <PlaceLink to={{ room, message: thread }}>Show in conversation</PlaceLink>
            <IconButton icon="close" label="Close thread" onClick={closeThread} />
          </header>
          <Pane {...paneProps} thread={thread} label="Reply" introduction="The first message of this thread is not available." />
        </section>
      )}
      {dialog === "members" && <Members room={room} access={access} users={users} onClose={closeDialog} />}
      {dialog === "settings" && <Settings info={info} conversation={conversation} isManager={isManager} onClose={closeDialog} />}
    </main>
  );
}
