import { useClient } from "@roomkeeper/react";
import type { ReactNode } from "react";

import { toRoom } from "../route.js";
import { Problem } from "../ui/problem.js";
import { useAction } from "../ui/use-action.js";

/** An entry of the room list that creates a room for invited users, and opens it. */
export function CreateGranted({ name, onCreated }: { readonly name: string; readonly onCreated: () => void }): ReactNode {
  const client = useClient();
  const { run, isBusy, error } = useAction();
  const create = async () => {
    await client?.createRoom(name, { access: "granted" });
    location.hash = toRoom(name);
    onCreated();
  };
  return (
    <li className="room-list-create">
      <button type="button" className="room-link room-link-new" aria-disabled={isBusy} onClick={() => run(create)}>
        <span className="room-link-name">Create with grants</span>
        <span className="room-link-last">Only for the users that you add</span>
      </button>
      <Problem error={error} />
    </li>
  );
}
