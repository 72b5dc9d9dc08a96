/** What only the application's backend may do. Its SDK answers these requests with `answer`. */
import type { Client } from "../api/client.js";
import { setRandomSource, uuid } from "../base/uuid.js";
import { type ErrorCode, RoomkeeperError } from "../types/errors.js";
import { internalsOf } from "./internals.js";

export type BackendRequest =
  | { readonly type: "open" | "block" | "unblock"; readonly user: string }
  | {
      readonly type: "create";
      /** A UUID: requests with the same one make one group. By default, `requestFrom` keeps one until an equal request succeeds. */
      readonly id?: string;
      readonly title: string;
      readonly users: readonly string[];
    }
  | { readonly type: "invite"; readonly room: string; readonly users: readonly string[] }
  | { readonly type: "leave"; readonly room: string }
  | { readonly type: "report"; readonly room: string; readonly message: string; readonly reason: string };

/** Posts a request to the backend as JSON, and returns the JSON of its answer. `from` is the page's user. */
export type AskBackend = (request: BackendRequest & { readonly from: string }) => Promise<unknown>;

interface Answer {
  readonly room?: string;
  readonly error?: { readonly code: ErrorCode; readonly message: string; readonly user?: string };
}

type Creation = Extract<BackendRequest, { type: "create" }>;

/** Each client's last `create`, until it succeeds. */
const unconfirmed = new WeakMap<Client, { readonly group: string; readonly id: string }>();

/** Another title or other members get a new id: the former attempt may have made a group with someone whom the user has since left out. */
function withId(client: Client, request: Creation): Creation {
  const { connection } = internalsOf(client);
  if (request.id !== undefined || !connection) return request;
  // The client may belong to another bundle.
  setRandomSource(connection.platform.random);
  const group = JSON.stringify([request.title, [...request.users].sort()]);
  const last = unconfirmed.get(client);
  const id = last?.group === group ? last.id : uuid();
  unconfirmed.set(client, { group, id });
  return { ...request, id };
}

/**
 * Sends a request for the client's user. Resolves with the room after `open` and `create`. Rejects with a `RoomkeeperError` if the
 * backend refuses: with `unauthorized` if another user has signed in there, for example in another tab. Every request is safe
 * to repeat after an error, except that a `report` may arrive twice.
 */
export async function requestFrom(client: Client, askBackend: AskBackend, request: BackendRequest): Promise<string | undefined> {
  const { user } = client.connection.getSnapshot();
  if (user === undefined) throw new RoomkeeperError("client_offline", "the client has not connected yet, so its user is unknown", true);
  const answer = await askBackend({ ...(request.type === "create" ? withId(client, request) : request), from: user });
  // A `Response` would pass for a success, whatever its status.
  if (typeof answer !== "object" || answer === null || "status" in answer) {
    throw new TypeError("askBackend: expected the parsed JSON of the backend's answer");
  }
  const { room, error } = answer as Answer;
  if (error) throw new RoomkeeperError(error.code, error.message, false, { user: error.user });
  if (request.type === "create") unconfirmed.delete(client);
  return room;
}
