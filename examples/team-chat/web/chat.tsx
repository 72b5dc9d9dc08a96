/** One conversation, beside its open thread. */
import { useGrants } from "@roomkeeper/react";
import { useState } from "react";

import { BACKEND, type Conversation } from "../app/model.ts";
import { Members } from "./dialogs.tsx";
import { Pane } from "./pane.tsx";
import { Avatar, Icon, IconButton } from "./parts.tsx";
import { goTo, PlaceLink, usePlace } from "./place.tsx";
import { me } from "./session.ts";

interface ChatProps extends Conversation {
  users: string[];
  onBack: () => void;
  onLeft: () => void;
}

export function Chat({ room, kind, title, users, onBack, onLeft }: ChatProps) {
  const { thread } = usePlace();
  const access = useGrants(room);
  const members = access.grants.filter(({ user }) => user !== BACKEND);
  const isManager = members.some(({ user, actions }) => user === me && actions.includes("manage"));
  const [areMembersShown, setMembersShown] = useState(false);
  const name = kind === "direct" ? title : `#${title}`;
  const start =
    kind === "direct" ? `Only you and ${title} are in this conversation.` : `This is the start of the ${kind} channel ${title}.`;
  const closeThread = () => goTo({ room });

  return (
    <main className={thread ? "chat with-thread" : "chat"}>
      <section className="pane" aria-label="Conversation">
        <header>
          <IconButton icon="back" label="All conversations" onClick={onBack} />
          {kind === "direct" ? <Avatar user={title} /> : <Icon name={kind} />}
          <h2>{title}</h2>
          {kind !== "direct" && (
            <button type="button" onClick={() => setMembersShown(true)}>
              <Icon name="members" /> {members.length || ""}
              {access.hasMore && "+"} <span className="unseen">Members</span>
            </button>
          )}
        </header>
        <Pane
          room={room}
          label={`Message ${name}`}
          introduction={`${start} Mention @bot to ask the bot.`}
          users={users}
          isManager={isManager}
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
          <Pane
            room={room}
            thread={thread}
            label="Reply"
            introduction="The first message of this thread is not available."
            users={users}
            isManager={isManager}
          />
        </section>
      )}
      {areMembersShown && <Members room={room} access={access} users={users} onLeft={onLeft} onClose={() => setMembersShown(false)} />}
    </main>
  );
}
