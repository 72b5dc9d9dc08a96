/** The state of a message, or of its edit, that the server has not stored. */
import type { Message } from "@roomkeeper/client";
import { useClient, useConnection } from "@roomkeeper/react";

import { useChat } from "../context.js";
import { explain, useAction } from "../errors.js";
import { Problem } from "../parts.js";
import { progressOf } from "./files.js";

interface DeliveryProps {
  message: Message;
  /** Called when the user has cancelled the message, whose row then disappears. */
  onCancel: () => void;
}

function Upload({ message: { id, error, files = [] }, onCancel }: DeliveryProps) {
  const { texts } = useChat();
  const { outbox } = useClient()!;
  const isOnline = useConnection().status === "online";
  const cancelling = useAction();

  async function cancel(): Promise<void> {
    if (!(await outbox.discard(id))) throw new Error(texts.tooLateToCancel);
    onCancel();
  }

  return (
    <>
      <div className="rk-upload">
        <progress aria-label={texts.uploading} value={progressOf(files)} />
        <small>{!isOnline ? texts.waiting : error ? texts.uploadRetrying : texts.uploading}</small>
        <button type="button" aria-label={texts.cancelUpload} onClick={() => cancelling.run(cancel)}>
          {texts.cancel}
        </button>
      </div>
      <Problem>{cancelling.error}</Problem>
    </>
  );
}

export function Delivery(props: DeliveryProps) {
  const { id, state, error, files } = props.message;
  const chat = useChat();
  const { texts } = chat;
  const { outbox } = useClient()!;
  if (state === "stored") return null;
  if (state === "queued" || state === "sending")
    return files?.length ? <Upload {...props} /> : <small className="rk-pending">{texts.waiting}</small>;
  return (
    <p role="alert">
      <span>{state === "refused" ? texts.notSent(explain(error, chat, files)) : texts.possiblyNotSent}</span>{" "}
      <button type="button" onClick={() => outbox.retry(id)}>
        {texts.retry}
      </button>{" "}
      <button type="button" onClick={() => outbox.discard(id).then(props.onCancel)}>
        {texts.discard}
      </button>
    </p>
  );
}
