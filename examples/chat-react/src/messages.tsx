import type { WindowMessages } from "@roomkeeper/react";

import { Reaction } from "./reaction";

export function Messages({ list, onOpenThread }: { list: WindowMessages<string>; onOpenThread?: (id: string) => void }) {
  return (
    <div role="log">
      <ol>
        <li hidden={!list.hasOlder}>
          <button type="button" onClick={list.loadOlder}>
            Older messages
          </button>
        </li>
        {list.messages.map((message) => (
          <li key={message.id} className={message.state}>
            <p>
              <b>{message.from}</b> {message.data}
            </p>
            <Reaction emoji="👍" message={message} actions={list} />
            {onOpenThread && (
              <button type="button" onClick={() => onOpenThread(message.id)}>
                {message.replies > 0 ? `Replies: ${message.replies}` : "Reply"}
              </button>
            )}
          </li>
        ))}
      </ol>
    </div>
  );
}
