import { type FormEvent, type ReactNode, useCallback, useState } from "react";

import { ApiError, type Endpoint, fetchRooms } from "../api.js";
import { appOf } from "../rooms/name.js";
import { toApp } from "../route.js";
import { SignInOffer } from "../sign-in-offer.js";
import { Problem } from "../ui/problem.js";
import { useAnswer } from "../use-answer.js";
import { fetchRows } from "./api.js";
import { Rows, Timers } from "./tables.js";
import "./room-state.css";

/** Rooms that are offered. Others are opened by name. */
const OFFERED = 12;
const LIST_EVERY_MS = 10_000;
const NEEDS = "the role admin and the action history in the room";

interface RoomStateProps {
  readonly endpoint: Endpoint;
  readonly app: string | undefined;
  readonly room: string | undefined;
  /** Then `endpoint` is another origin, which may need a token where this one does not, or be out of reach. */
  readonly isAdminPort: boolean;
}

/** Lets the user choose a room, and shows the rows and timers that its app keeps there. */
export function RoomState({ endpoint, app, room, isAdminPort }: RoomStateProps): ReactNode {
  const list = useCallback(async () => (app === undefined ? undefined : fetchRooms(endpoint, OFFERED, `${app}:`)), [endpoint, app]);
  const { value: listing, error } = useAnswer(list, LIST_EVERY_MS);
  // Show also reloads the room that is shown, for example after an error.
  const [attempt, setAttempt] = useState(0);
  const choose = (event: FormEvent<HTMLFormElement>) => {
    event.preventDefault();
    const name = String(new FormData(event.currentTarget).get("room")).trim() || room;
    if (name === undefined) {
      return;
    }
    setAttempt(attempt + 1);
    location.hash = toApp(appOf(name) ?? app ?? name, name);
  };
  return (
    <section className="panel room-state" aria-labelledby="room-state">
      <h2 id="room-state">Rows and timers{room !== undefined && ` of ${room}`}</h2>
      <form className="field-row" onSubmit={choose}>
        <input
          name="room"
          aria-label="Room"
          placeholder={`Room, such as ${app ?? "clock"}:ann`}
          maxLength={128}
          autoComplete="off"
          spellCheck={false}
        />
        <button type="submit">Show</button>
      </form>
      {app !== undefined && listing !== undefined && (
        <nav aria-label={`Rooms of ${app}`}>
          {listing.rooms.map(({ room: name }) => (
            <a key={name} className="button" href={toApp(app, name)} aria-current={name === room ? "page" : undefined}>
              {name}
            </a>
          ))}
          {listing.cutAt !== undefined && <p className="hint">Enter the name of any other room.</p>}
          {listing.cutAt === undefined && listing.rooms.length === 0 && <p className="hint">You can see no room named {app}:… yet.</p>}
        </nav>
      )}
      {room === undefined ? (
        <Refusal error={error} endpoint={endpoint} isAdminPort={isAdminPort} />
      ) : (
        <State key={`${room} ${attempt}`} endpoint={endpoint} room={room} isAdminPort={isAdminPort} />
      )}
    </section>
  );
}

function State({ endpoint, room, isAdminPort }: Omit<RoomStateProps, "app"> & { readonly room: string }): ReactNode {
  const [table, setTable] = useState("");
  /** `after` of each page that the user has turned to. */
  const [trail, setTrail] = useState<readonly string[]>([]);
  const after = trail.at(-1);
  const first = useAnswer(useCallback(() => fetchRows(endpoint, room, "", undefined), [endpoint, room]));
  const isFirst = table === "" && after === undefined;
  const other = useAnswer(
    useCallback(async () => (isFirst ? undefined : fetchRows(endpoint, room, table, after)), [endpoint, room, table, after, isFirst]),
  );
  const page = isFirst ? first.value : other.value;
  const next = page?.next;
  const problem = <Refusal error={first.error ?? other.error} endpoint={endpoint} isAdminPort={isAdminPort} />;
  const filter = (event: FormEvent<HTMLFormElement>) => {
    event.preventDefault();
    setTable(String(new FormData(event.currentTarget).get("table")));
    setTrail([]);
  };
  const refresh = () => {
    first.reload();
    other.reload();
  };
  if (first.value === undefined) {
    return first.error === undefined ? <p className="hint">Loading …</p> : problem;
  }
  return (
    <>
      {problem}
      <Timers page={first.value} />
      <div className="room-state-bar">
        <h3>Rows</h3>
        <form className="field-row" onSubmit={filter}>
          <input name="table" aria-label="Table" placeholder="All tables" autoComplete="off" spellCheck={false} />
          <button type="submit">Filter</button>
        </form>
        <button type="button" onClick={refresh}>
          Refresh
        </button>
      </div>
      {(trail.length > 0 || next !== undefined) && (
        <div className="room-state-pages">
          <button type="button" aria-disabled={trail.length === 0} onClick={() => setTrail(trail.slice(0, -1))}>
            Previous
          </button>
          <span className="hint">Page {trail.length + 1}</span>
          <button type="button" aria-disabled={next === undefined} onClick={() => next !== undefined && setTrail([...trail, next])}>
            Next
          </button>
        </div>
      )}
      {page && <Rows rows={page.rows} table={table} />}
    </>
  );
}

/** Why the client port showed nothing, and on the admin port's page what the user can do about it. */
function Refusal({
  error,
  endpoint,
  isAdminPort,
}: Pick<RoomStateProps, "endpoint" | "isAdminPort"> & { readonly error: unknown }): ReactNode {
  return (
    <>
      <Problem error={error} needs={NEEDS} />
      {isAdminPort && <SignInOffer error={error} reason={`Rows and timers need a token with ${NEEDS}.`} />}
      {isAdminPort && error !== undefined && !(error instanceof ApiError) && (
        <p className="hint">
          Rooms are served on the client port, which this page cannot reach, or which gateway.allowed_origins closes to it. Try{" "}
          <a href={`${endpoint.url}/${location.hash}`}>the console at {endpoint.url}</a>.
        </p>
      )}
    </>
  );
}
