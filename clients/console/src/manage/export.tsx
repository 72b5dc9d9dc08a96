import { type ReactNode, useState } from "react";

import { request, roomUrl } from "../api.js";
import { Dialog } from "../ui/dialog.js";
import { size } from "../ui/numbers.js";
import { Problem } from "../ui/problem.js";
import { useAction } from "../ui/use-action.js";
import { useEndpoint } from "../use-address.js";

/** Browsers read an object URL some time after the click on its link. */
const URL_KEPT_MS = 60_000;

/** Saves a room as a file. A link would not do: the request needs the user's token. */
export function ExportDialog({ room, onClose }: { readonly room: string; readonly onClose: () => void }): ReactNode {
  const endpoint = useEndpoint();
  const { run, isBusy, error } = useAction();
  const [received, setReceived] = useState(0);
  const [isSaved, setSaved] = useState(false);
  // Some file systems refuse a colon.
  const name = `${room.replaceAll(":", "_")}.ndjson`;

  const download = async (signal: AbortSignal) => {
    setReceived(0);
    setSaved(false);
    const answer = await request(roomUrl(endpoint, room, "/export"), { signal });
    const progress = new TransformStream<Uint8Array, Uint8Array>({
      transform(chunk, next) {
        setReceived((bytes) => bytes + chunk.length);
        next.enqueue(chunk);
      },
    });
    const file = await new Response(answer.body?.pipeThrough(progress), { headers: answer.headers }).blob().catch((cause: unknown) => {
      throw new Error("the export broke off, and nothing was saved: try again, or use `roomkeeper room export` for a large room", {
        cause,
      });
    });
    save(file, name);
    setSaved(true);
  };
  return (
    <Dialog title={`Export ${room}`} onClose={onClose}>
      <p>
        Saves the room as a file: its options, its messages with their ids, authors, times and offsets, all cursors, and its app’s state.
      </p>
      <p className="hint" role="status">
        {isBusy && `Received ${size(received)} …`}
        {isSaved && `Saved ${name} (${size(received)}).`}
      </p>
      <Problem error={error} needs="the role admin and the action history in this room" />
      <div className="dialog-buttons">
        <button type="button" onClick={onClose}>
          {isSaved ? "Close" : "Cancel"}
        </button>
        <button type="button" className="primary" aria-disabled={isBusy} onClick={() => run(download)}>
          Export
        </button>
      </div>
    </Dialog>
  );
}

function save(file: Blob, name: string): void {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(file);
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), URL_KEPT_MS);
}
