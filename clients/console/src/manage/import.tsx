import { type FormEvent, type ReactNode, useState } from "react";

import { ask, COMMAND_MS, type Endpoint, hasStatus, request, roomUrl } from "../api.js";
import { toRoom } from "../route.js";
import { Dialog } from "../ui/dialog.js";
import { count } from "../ui/numbers.js";
import { Problem } from "../ui/problem.js";
import { useAction } from "../ui/use-action.js";
import { useEndpoint } from "../use-address.js";

interface Imported {
  readonly room: string;
  readonly messages: number;
}

/** Creates a room from an exported file. */
export function ImportButton(): ReactNode {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button type="button" onClick={() => setOpen(true)}>
        Import a room …
      </button>
      {isOpen && <ImportDialog onClose={() => setOpen(false)} />}
    </>
  );
}

function ImportDialog({ onClose }: { readonly onClose: () => void }): ReactNode {
  const endpoint = useEndpoint();
  const { run, isBusy, error } = useAction();
  const [imported, setImported] = useState<Imported>();
  const submit = (event: FormEvent<HTMLFormElement>) => {
    event.preventDefault();
    const fields = new FormData(event.currentTarget);
    run(async (signal) => setImported(await importRoom(endpoint, String(fields.get("room")).trim(), fields.get("file") as File, signal)));
  };
  return (
    <Dialog title="Import a room" onClose={onClose}>
      {imported ? (
        <>
          <p role="status">
            Imported {count(imported.messages, "message")} into {imported.room}.
          </p>
          <div className="dialog-buttons">
            <button type="button" onClick={onClose}>
              Close
            </button>
            <a ref={focus} className="button primary" href={toRoom(imported.room)} onClick={onClose}>
              Open the room
            </a>
          </div>
        </>
      ) : (
        <form onSubmit={submit}>
          <div className="dialog-field">
            <label htmlFor="import-file">Exported file</label>
            <input id="import-file" name="file" type="file" required />
          </div>
          <div className="dialog-field">
            <label htmlFor="import-room">Name of the new room</label>
            <input id="import-room" name="room" required maxLength={128} autoComplete="off" spellCheck={false} />
            <p className="hint">No room of this name may exist. Messages keep their ids, authors, times and offsets.</p>
          </div>
          <Problem error={error} needs="the role admin and the action create in this room" />
          <div className="dialog-buttons">
            <button type="button" onClick={onClose}>
              Cancel
            </button>
            <button type="submit" className="primary" aria-disabled={isBusy}>
              {isBusy ? "Importing …" : "Import"}
            </button>
          </div>
        </form>
      )}
    </Dialog>
  );
}

function focus(element: HTMLElement | null): void {
  element?.focus();
}

async function importRoom(endpoint: Endpoint, room: string, file: File, signal: AbortSignal): Promise<Imported> {
  // A browser shows a refusal only after the whole upload, so check the name first.
  if (await exists(endpoint, room)) {
    throw new Error(`a room named ${room} exists: choose another name, or delete it first`);
  }
  const init = { method: "POST", headers: { "Content-Type": "application/x-ndjson" }, body: file, signal };
  return (await (await request(roomUrl(endpoint, room, "/import"), init)).json()) as Imported;
}

async function exists(endpoint: Endpoint, room: string): Promise<boolean> {
  try {
    await ask(roomUrl(endpoint, room), {}, COMMAND_MS);
    return true;
  } catch (error) {
    if (hasStatus(error, 404)) {
      return false;
    }
    throw error;
  }
}
