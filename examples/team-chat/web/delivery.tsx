/** The state of a message, or of its edit, that the server has not stored. */
import type { Message, MessageFile } from "@roomkeeper/client";
import { useClient, useConnection } from "@roomkeeper/react";

import { reasonOf } from "./content.ts";
import { progressOf } from "./files.ts";
import { Problem } from "./parts.tsx";
import { useAction } from "./session.ts";

interface DeliveryProps extends Pick<Message, "id" | "state" | "error" | "files"> {
  /** Called when the user has cancelled the message, whose row then disappears. */
  onCancel: () => void;
}

function Upload({ id, error, files, onCancel }: DeliveryProps & { files: readonly MessageFile[] }) {
  const { outbox } = useClient()!;
  const isOnline = useConnection().status === "online";
  const cancelling = useAction();

  async function cancel(): Promise<void> {
    if (!(await outbox.discard(id))) throw new Error("This message may already be stored. Delete it instead.");
    onCancel();
  }

  return (
    <>
      <div className="upload">
        <progress aria-label="Upload" value={progressOf(files)} />
        <small>{!isOnline ? "Waiting to be sent" : error ? `Trying again: ${error.message}` : "Uploading…"}</small>
        <button type="button" aria-label="Cancel upload" onClick={() => cancelling.run(cancel)}>
          Cancel
        </button>
      </div>
      <Problem>{cancelling.error}</Problem>
    </>
  );
}

export function Delivery(props: DeliveryProps) {
  const { id, state, error, files } = props;
  const { outbox } = useClient()!;
  if (state === "stored") return null;
  if (state === "queued" || state === "sending")
    return files?.length ? <Upload {...props} files={files} /> : <small className="pending">Waiting to be sent</small>;
  return (
    <p role="alert">
      {state === "refused" ? "Not sent" : "Possibly not sent"}: {error && reasonOf(error, files)}{" "}
      <button type="button" onClick={() => outbox.retry(id)}>
        Retry
      </button>{" "}
      <button type="button" onClick={() => outbox.discard(id)}>
        Discard
      </button>
    </p>
  );
}
