import { useGrants, useWindow } from "@roomkeeper/react";
import { useEffect, useState } from "react";

import { Field } from "./field";
import { Messages } from "./messages";
import { Thread } from "./thread";

export function Channel({ room, canInvite }: { room: string; canInvite?: boolean }) {
  const channel = useWindow(room, { only: "roots", parse: String });
  const { grants, grant } = useGrants(room);
  const [threadId, setThreadId] = useState<string>();

  useEffect(() => {
    if (channel.unread > 0) channel.markRead();
  }, [channel]);

  return (
    <>
      <section>
        <header>
          <h2>{room}</h2>
          <p>{grants.map(({ user }) => user).join(", ")}</p>
          {canInvite && <Field label="Invite a user" onEnter={grant} />}
        </header>
        <Messages list={channel} onOpenThread={setThreadId} />
        <Field label="Message" onEnter={channel.send} />
      </section>
      {threadId && <Thread room={room} id={threadId} onClose={() => setThreadId(undefined)} />}
    </>
  );
}
