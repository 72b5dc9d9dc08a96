import { byRecency } from "@roomkeeper/client";
import { useGrantedRooms } from "@roomkeeper/react";
import { useState } from "react";

import { Channel } from "./channel";
import { client } from "./client";
import { Field } from "./field";

export function Chat() {
  const { rooms } = useGrantedRooms();
  const [selected, select] = useState<string>();
  const current = rooms.find(({ name }) => name === selected);

  async function create(title: string): Promise<void> {
    await client.createRoom(`group:${title}`, { access: "granted" });
    select(`group:${title}`);
  }

  return (
    <main>
      <nav>
        <h1>Inbox</h1>
        {byRecency(rooms).map(({ name, unread, last }) => (
          <button type="button" key={name} aria-current={name === selected} onClick={() => select(name)}>
            {name} {unread > 0 && <mark>{unread}</mark>}
            <small>{last?.kind === "message" && `${last.from}: ${last.data}`}</small>
          </button>
        ))}
        <Field label="New channel" onEnter={create} />
      </nav>
      {current && <Channel key={current.name} room={current.name} canInvite={current.actions?.includes("manage")} />}
    </main>
  );
}
