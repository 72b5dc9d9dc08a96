import type { ErrorDetails } from "./types.js";

/** A call failed. The subclass says whether it may have taken effect. */
export class RoomkeeperError extends Error {}

/** A definite no: no attempt of this call changed anything. */
export class RefusedError extends RoomkeeperError {
  override readonly name = "RefusedError";
  readonly code: string;
  /** The HTTP status. */
  readonly status: number;
  /** Why the first message was refused. For the code `invalid`, it is the text of a check or an app. */
  readonly reason: string | undefined;
  readonly details: ErrorDetails;

  constructor(status: number, details: ErrorDetails) {
    super(`${details.code}: ${details.message}`);
    this.code = details.code;
    this.status = status;
    this.reason = details.items?.[0]?.reason;
    this.details = details;
  }
}

export const isRefusal = (error: unknown, code: string): boolean => error instanceof RefusedError && error.code === code;

/** No node served the call in time, and it changed nothing. */
export class UnavailableError extends RoomkeeperError {
  override readonly name = "UnavailableError";
}

/** The call may or may not have taken effect. */
export class UnknownOutcomeError extends RoomkeeperError {
  override readonly name = "UnknownOutcomeError";
  /** Publishing the message again with this id stores it once. */
  readonly id: string | undefined;

  constructor(cause: unknown, id?: string) {
    super(`the command may have taken effect; the last error was ${cause}`, { cause });
    this.id = id;
  }
}
