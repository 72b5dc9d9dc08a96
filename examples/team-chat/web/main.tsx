import { createClient } from "@roomkeeper/client";
import { RoomkeeperProvider } from "@roomkeeper/react";
import type { ReactNode } from "react";
import { createRoot } from "react-dom/client";

import type { Team } from "../app/model.ts";
import { Avatar } from "./parts.tsx";
import { putInboxBehind } from "./place.tsx";
import { api, me } from "./session.ts";
import { Workspace } from "./workspace.tsx";
import "./style.css";
import "./workspace.css";
import "./chat.css";
import "./message.css";
import "./files.css";

function SignIn({ users }: { users: string[] }) {
  return (
    <main className="sign-in">
      <h1>Team chat</h1>
      <p>Choose a demo user. Open a second window as another one.</p>
      {users.map((user) => (
        <a key={user} href={`?user=${user}${location.hash}`}>
          <Avatar user={user} /> {user}
        </a>
      ))}
    </main>
  );
}

function start({ nodes, users, hasTokens }: Team): ReactNode {
  if (!users.includes(me)) return <SignIn users={users} />;
  putInboxBehind();
  // Each user starts on another node, and moves to the next if it fails.
  const first = users.indexOf(me) % nodes.length;
  const url = [...nodes.slice(first), ...nodes.slice(0, first)];
  const client = createClient(hasTokens ? { url, profile: me, token: () => api<string>("POST", "token") } : { url, user: me });
  return (
    <RoomkeeperProvider client={client}>
      <Workspace users={users} />
    </RoomkeeperProvider>
  );
}

const root = createRoot(document.getElementById("root")!);
api<Team>("GET", "team").then(
  (team) => root.render(start(team)),
  (error: Error) => root.render(<p role="alert">{error.message}</p>),
);
