import { useEnter, useMessages } from "@roomkeeper/react";
import { useEffect, useState, type ReactNode } from "react";

import { ChatHeader } from "./chat-header.js";
import { Composer } from "./composer.js";
import { Conversation } from "./conversation.js";
import { Deleted } from "./deleted.js";
import { MessageList } from "./message-list.js";
import { MessageRow } from "./message-row.js";
import { OutboxBar } from "./outbox-bar.js";
import { useTyping } from "./typing.js";
import { useEvent } from "./use-event.js";
import "./chat.css";

/** One room: its messages, who is there, and a field to write. */
export function Chat({ room: name }: { readonly room: string }): ReactNode {
  const room = useMessages(name);
  useEnter(name);
  const [isLog, setLog] = useState(false);
  const typing = useTyping(name);
  const { send, outcome } = useEvent(name);
  useEffect(() => {
    document.title = `${name} · Roomkeeper`;
    return () => {
      document.title = "Roomkeeper";
    };
  }, [name]);

  return (
    <section className="chat" aria-label={name}>
      <ChatHeader name={name} room={room} isLog={isLog} onToggleLog={() => setLog(!isLog)} />
      {room.revoked ? (
        <>
          <div className="chat-over">
            <p>You have no grant for this room.</p>
            <p className="hint">It opens here as soon as a manager adds you.</p>
          </div>
          <div className="chat-unsent">
            {room.messages.map((message) => (
              <MessageRow key={message.id} message={message} isFollowing={false} edit={room.edit} redact={room.redact} />
            ))}
          </div>
        </>
      ) : room.status === "deleted" ? (
        <Deleted name={name} rejoin={room.rejoin} />
      ) : room.status === "failed" ? (
        <div className="chat-over">
          <p>{room.error?.message ?? "This room cannot be opened."}</p>
          <button type="button" onClick={room.rejoin}>
            Try again
          </button>
        </div>
      ) : isLog ? (
        <MessageList name={name} room={room} />
      ) : (
        <Conversation name={name} log={room} />
      )}
      {room.restored && room.restored.lost.length > 0 && (
        <p className="chat-restored hint" role="status">
          This room was restored. What it had from offset {room.restored.from} on was lost.
        </p>
      )}
      <p className="typing" role="status">
        {typing.who.length > 0 && `${list(typing.who)} ${typing.who.length === 1 ? "is" : "are"} typing …`}
      </p>
      <OutboxBar />
      {!room.revoked && room.status !== "deleted" && (
        <Composer
          name={name}
          onType={typing.tell}
          outcome={outcome}
          onSend={(data) => {
            send(data);
            typing.stop();
          }}
        />
      )}
    </section>
  );
}

/** `ann, bob and eve`. */
function list(names: readonly string[]): string {
  return new Intl.ListFormat("en").format(names.length > 3 ? [...names.slice(0, 2), `${names.length - 2} others`] : names);
}
