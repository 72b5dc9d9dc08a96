/** Finding and creating channels, and managing their members. */
import { useGrants, usePresence } from "@roomkeeper/react";
import { useEffect, useState } from "react";

import { BACKEND, type Conversation, GENERAL, publicRoom } from "../app/model.ts";
import { Avatar, Dialog, Icon, Problem } from "./parts.tsx";
import { api, me, useAction } from "./session.ts";

interface AddChannelProps {
  joined: Conversation[];
  onOpen: (kind: Conversation["kind"], name: string) => Promise<void>;
  onClose: () => void;
}

export function AddChannel({ joined, onOpen, onClose }: AddChannelProps) {
  const [channels, setChannels] = useState<string[]>([]);
  const [listError, setListError] = useState("");
  const [name, setName] = useState("");
  const [isPrivate, setPrivate] = useState(false);
  const { error, isBusy, run } = useAction();
  useEffect(() => {
    api<string[]>("GET", "channels").then(setChannels, ({ message }: Error) => setListError(message));
  }, []);
  const others = channels.filter((channel) => !joined.some(({ room }) => room === publicRoom(channel)));

  return (
    <Dialog title="Add a channel" onClose={onClose}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          run(() => onOpen(isPrivate ? "private" : "public", name));
        }}
      >
        <label>
          Name
          <input required maxLength={30} value={name} onChange={({ target }) => setName(target.value.toLowerCase().replace(/\s/g, "-"))} />
        </label>
        <label>
          <input type="checkbox" checked={isPrivate} onChange={({ target }) => setPrivate(target.checked)} /> Private, by invitation only
        </label>
        <button type="submit" disabled={isBusy}>
          Create
        </button>
      </form>
      {others.length > 0 && <h3>Or join a public channel</h3>}
      <ul>
        {others.map((channel) => (
          <li key={channel}>
            <Icon name="public" /> <span>{channel}</span>
            <button type="button" onClick={() => run(() => onOpen("public", channel))}>
              Join
            </button>
          </li>
        ))}
      </ul>
      <Problem>{error || listError}</Problem>
    </Dialog>
  );
}

interface MembersProps {
  room: string;
  users: string[];
  isManager: boolean;
  onLeft: () => void;
  onClose: () => void;
}

export function Members({ room, users, isManager, onLeft, onClose }: MembersProps) {
  const { grants, grant, revoke } = useGrants(room);
  const { members: present } = usePresence(room);
  const { error, run } = useAction();
  const members = grants.filter(({ user }) => user !== BACKEND);
  const invitable = isManager ? users.filter((user) => !members.some((member) => member.user === user)) : [];
  const managers = members.filter(({ actions }) => actions.includes("manage")).map(({ user }) => user);
  // The last manager stays while the channel has other members.
  const canLeave = room !== GENERAL && (!isManager || managers.length > 1 || members.length === 1);
  const button = (label: string, action: () => Promise<void>) => (
    <button type="button" onClick={() => run(action)}>
      {label}
    </button>
  );

  return (
    <Dialog title="Members" onClose={onClose}>
      <ul>
        {members.map(({ user, actions }) => (
          <li key={user}>
            <Avatar user={user} isOnline={present.some((member) => member.user === user)} />
            <span>
              {user} {managers.includes(user) && <small>manager</small>}
            </span>
            {isManager && !managers.includes(user) && button("Make manager", () => grant(user, { actions: [...actions, "manage"] }))}
            {isManager && user !== me && button("Remove", () => revoke(user))}
            {canLeave && user === me && button("Leave", () => revoke().then(onLeft))}
          </li>
        ))}
      </ul>
      {invitable.length > 0 && <h3>Not in this channel</h3>}
      <ul>
        {invitable.map((user) => (
          <li key={user}>
            <Avatar user={user} /> <span>{user}</span> {button("Invite", () => grant(user))}
          </li>
        ))}
      </ul>
      <Problem>{error}</Problem>
    </Dialog>
  );
}
