/** What only the application's backend may do. Its SDK answers these requests with `answer`. */
import type { Client } from "../api/client.js";
import { type ErrorCode, RoomkeeperError } from "../types/errors.js";

export type BackendRequest =
  | { readonly type: "open" | "block" | "unblock"; readonly user: string }
  | { readonly type: "create"; readonly title: string; readonly users: readonly string[] }
  | { readonly type: "invite"; readonly room: string; readonly users: readonly string[] }
  | { readonly type: "leave" | "appoint"; readonly room: string }
  | { readonly type: "report"; readonly room: string; readonly message: string; readonly reason: string };

/** Posts a request to the backend as JSON, and returns the JSON of its answer. `from` is the page's user. */
export type AskBackend = (request: BackendRequest & { readonly from: string }) => Promise<unknown>;

interface Answer {
  readonly room?: string;
  readonly error?: { readonly code: ErrorCode; readonly message: string };
}

/**
 * Sends a request for the client's user. Resolves with the room after `open` and `create`. Rejects with a `RoomkeeperError` if the
 * backend refuses: with `unauthorized` if another user has signed in there, for example in another tab.
 */
export async function requestFrom(client: Client, askBackend: AskBackend, request: BackendRequest): Promise<string | undefined> {
  const { user } = client.connection.getSnapshot();
  if (user === undefined) throw new RoomkeeperError("client_offline", "the client has not connected yet, so its user is unknown", true);
  const answer = await askBackend({ ...request, from: user });
  // A `Response` would pass for a success, whatever its status.
  if (typeof answer !== "object" || answer === null || "status" in answer) {
    throw new TypeError("askBackend: expected the parsed JSON of the backend's answer");
  }
  const { room, error } = answer as Answer;
  if (error) throw new RoomkeeperError(error.code, error.message, false);
  return room;
}
