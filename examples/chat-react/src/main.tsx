import { Chat } from "@roomkeeper/ui";
import "@roomkeeper/ui/style.css";
import { createRoot } from "react-dom/client";

import { client, user } from "./client";
import { NewChannel } from "./new-channel";

async function invite(room: string): Promise<void> {
  const guest = prompt("Whom do you want to invite?");
  if (guest) await client.room(room).grant(guest);
}

createRoot(document.getElementById("root")!).render(
  <Chat
    client={client}
    user={user}
    people={() => ({ ann: { name: "Ann" }, bob: { name: "Bob" } })}
    describeRoom={({ name }) => ({ title: name.replace("group:", ""), icon: "#" })}
    roomActions={({ name, actions }) => (actions?.includes("manage") ? [{ label: "Invite", run: () => invite(name) }] : [])}
    slots={{ inboxFooter: <NewChannel /> }}
  />,
);
