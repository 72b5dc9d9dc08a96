import { useConnection, useUnsent } from "@roomkeeper/react";

export function Delivery() {
  const { status, connect } = useConnection();
  const { messages, retry, discard } = useUnsent();
  const failed = messages.filter(({ state }) => state === "refused" || state === "uncertain");
  const waiting = messages.length - failed.length;
  return (
    <footer>
      {status !== "online" && (
        <p>
          No connection. {waiting > 0 ? `Waiting to be sent: ${waiting}` : "You can go on writing."}
          <button type="button" onClick={connect}>
            Try now
          </button>
        </p>
      )}
      {failed.map(({ id, action, data, error }) => (
        <p key={id}>
          {action === "redact" ? "Not deleted" : `Not sent: “${String(data).slice(0, 40)}”`} ({error?.items[0]?.reason ?? error?.message})
          <button type="button" onClick={() => retry(id)}>
            Send again
          </button>
          <button type="button" onClick={() => discard(id)}>
            Discard
          </button>
        </p>
      ))}
    </footer>
  );
}
