/** What only the application's backend may do. Its SDK answers these requests with `answer`. */
import { type ErrorCode, RoomkeeperError } from "../types/errors.js";

export type BackendRequest =
  | { readonly type: "open" | "block" | "unblock"; readonly user: string }
  | { readonly type: "create"; readonly title: string; readonly users: readonly string[] }
  | { readonly type: "invite"; readonly room: string; readonly users: readonly string[] }
  | { readonly type: "leave" | "appoint"; readonly room: string }
  | { readonly type: "report"; readonly room: string; readonly message: string; readonly reason: string };

/** Posts a request to the backend as JSON, and returns the JSON of its answer. */
export type AskBackend = (request: BackendRequest) => Promise<unknown>;

interface Answer {
  readonly room?: string;
  readonly error?: { readonly code: ErrorCode; readonly message: string };
}

/** Resolves with the room after `open` and `create`. Rejects with a `RoomkeeperError` if the backend refuses. */
export async function requestFrom(askBackend: AskBackend, request: BackendRequest): Promise<string | undefined> {
  const answer = await askBackend(request);
  // A `Response` would pass for a success, whatever its status.
  if (typeof answer !== "object" || answer === null || "status" in answer) {
    throw new TypeError("askBackend: expected the parsed JSON of the backend's answer");
  }
  const { room, error } = answer as Answer;
  if (error) throw new RoomkeeperError(error.code, error.message, false);
  return room;
}
