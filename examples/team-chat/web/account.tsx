/** The signed-in user: the connection, this device's notifications, and signing out. */
import { canPush, disablePush, enablePush, type PushOptions, resumePush } from "@roomkeeper/client/push";
import { useClient, useConnection } from "@roomkeeper/react";
import { wipeChat } from "@roomkeeper/ui";
import { useEffect, useState } from "react";

import { IconButton, Problem, Teammate } from "./parts.tsx";
import { api, LAST_USER, me, useAction } from "./session.ts";

const PUSH: PushOptions = {
  user: me,
  worker: "/worker.js",
  publicKey: () => api<string>("GET", "push"),
  register: (device) => api("POST", "push", device),
};

export function Account() {
  const client = useClient()!;
  const { status, node, transport } = useConnection();
  const [isNotified, setNotified] = useState(false);
  const { error, isBusy, run } = useAction();
  useEffect(() => {
    resumePush(PUSH).then(setNotified, console.error);
  }, []);

  async function togglePush(): Promise<void> {
    if (isNotified) await disablePush();
    else if (!(await enablePush(PUSH))) throw new Error("Allow notifications for this site in your browser.");
    setNotified(!isNotified);
  }

  /** Leaves nothing of this user on the device. */
  async function signOut(): Promise<void> {
    if (client.outbox.getSnapshot().messages.length > 0 && !confirm("Your unsent messages will be deleted. Sign out anyway?")) return;
    localStorage.removeItem(LAST_USER);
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
        {canPush() && (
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
