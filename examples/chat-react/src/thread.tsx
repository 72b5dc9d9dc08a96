import { useWindow } from "@roomkeeper/react";

import { Field } from "./field";
import { Messages } from "./messages";

export function Thread({ room, id, onClose }: { room: string; id: string; onClose: () => void }) {
  const thread = useWindow(room, { ref: id, parse: String });

  return (
    <aside>
      <header>
        <h2>Thread</h2>
        <button type="button" onClick={onClose}>
          Close
        </button>
      </header>
      {thread.root?.kind === "message" && <blockquote>{thread.root.data}</blockquote>}
      <Messages list={thread} />
      <Field label="Reply" onEnter={(text) => thread.send(text, { ref: id })} />
    </aside>
  );
}
