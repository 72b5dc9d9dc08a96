/** The signed-in user: the connection, this device's notifications, and signing out. */
import { useClient, useConnection } from "@roomkeeper/react";
import { wipeChat } from "@roomkeeper/ui";
import { useEffect, useState } from "react";

import { IconButton, Problem, Teammate } from "./parts.tsx";
import { canPush, isPushOn, resumePush, turnPushOff, turnPushOn } from "./push.ts";
import { me, useAction } from "./session.ts";

export function Account() {
  const client = useClient()!;
  const { status, node, transport } = useConnection();
  const [isNotified, setNotified] = useState(false);
  const { error, isBusy, run } = useAction();
  useEffect(() => {
    resumePush().then(isPushOn).then(setNotified, console.error);
  }, []);

  async function togglePush(): Promise<void> {
    await (isNotified ? turnPushOff() : turnPushOn());
    setNotified(!isNotified);
  }

  /** Leaves nothing of this user on the device. */
  async function signOut(): Promise<void> {
    if (client.outbox.getSnapshot().messages.length > 0 && !confirm("Your unsent messages will be deleted. Sign out anyway?")) return;
    await turnPushOff();
    await wipeChat(me);
    location.assign("/");
  }

  return (
    <>
      <div className="account">
        <Teammate user={me} />
        <div>
          <b>{me}</b>
          <small>
            {status === "online" ? `Connected to node ${node}${transport === "websocket" ? "" : ` (${transport})`}` : "Not connected"}
          </small>
        </div>
        {canPush && (
          <IconButton
            icon={isNotified ? "bell" : "muted"}
            label="Notifications on this device"
            aria-pressed={isNotified}
            onClick={() => isBusy || run(togglePush)}
          />
        )}
        <IconButton icon="leave" label="Sign out" onClick={() => run(signOut)} />
      </div>
      <Problem>{error}</Problem>
    </>
  );
}
