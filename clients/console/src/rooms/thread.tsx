import { useWindow } from "@roomkeeper/react";
import { type ReactNode, useState } from "react";

import { Problem } from "../ui/problem.js";
import { useAction } from "../ui/use-action.js";
import { MessageRow } from "./message-row.js";
import "./thread.css";

interface ThreadProps {
  readonly name: string;
  /** The id of the message that is replied to. */
  readonly root: string;
}

/** The number of a message's replies, which opens its thread. */
export function Replies({ name, root, replies }: ThreadProps & { readonly replies: number }): ReactNode {
  const [isOpen, setOpen] = useState(false);
  return (
    <details className="thread" onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary>{replies === 1 ? "1 reply" : `${replies.toLocaleString("en")} replies`}</summary>
      {isOpen && <Thread name={name} root={root} />}
    </details>
  );
}

function Thread({ name, root }: ThreadProps): ReactNode {
  const view = useWindow(name, { ref: root });
  const older = useAction();
  return (
    <div className="thread-replies">
      {view.hasOlder && (
        <button type="button" className="older" onClick={() => older.run(view.loadOlder)}>
          {view.loadingOlder ? "Loading …" : "Older replies"}
        </button>
      )}
      {view.status === "loading" && <p className="hint">Loading …</p>}
      <Problem error={view.error ?? older.error} />
      {view.messages.map((message) => (
        <MessageRow key={message.id} message={message} isFollowing={false} edit={view.edit} redact={view.redact} />
      ))}
    </div>
  );
}
