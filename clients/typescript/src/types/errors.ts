/** Error codes of the server (docs/protocol.md), and of the client itself, which begin with `client_`. */
export type ErrorCode =
  | "bad_request"
  | "unauthorized"
  | "forbidden"
  | "not_found"
  | "already_exists"
  | "conflict"
  | "invalid"
  | "trimmed"
  | "recreated"
  | "too_late"
  | "gone"
  | "too_large"
  | "rate_limited"
  | "unavailable"
  | "timeout"
  | "internal"
  /** There is no connection. */
  | "client_offline"
  /** The token callback failed, or nobody is signed in. */
  | "client_token"
  /** This client cannot talk to the server: one of the two is too old, or the address is wrong. */
  | "client_protocol"
  /** The device's storage is full. */
  | "client_storage_full"
  /** The browser denies storage, as in some private windows, or the storage is broken. */
  | "client_storage"
  /** A stored message was damaged and has been set aside. */
  | "client_storage_damaged"
  /** The client was closed. */
  | "client_closed";

/** The `cause` of a refusal (docs/protocol.md). Later servers may send others. */
export type ErrorCause =
  | "token_revoked"
  | "no_grant"
  | "restricted"
  | "no_message"
  | "no_upload"
  | "no_file"
  | "storage_limit"
  | "disk_full"
  | "check_unavailable"
  | "file_storage_unavailable"
  | "not_owner"
  | "file_lost"
  | "shard_full"
  | "node_busy"
  | "too_many_uploads"
  | "upload_stalled"
  | "revoked_meanwhile"
  | "read_only"
  /** This client has refused a file for its size. */
  | "client_file_too_large";

/** A file of a message that exceeds the server's limit. */
export interface LargeFile {
  /** Position in the message's files, from 0. */
  readonly index: number;
  readonly maxBytes: number;
}

/** Why one message of several was refused. */
export interface RefusedItem {
  /** Position in the group, from 0. */
  readonly index?: number;
  readonly id?: string;
  readonly reason: string;
}

/** Optional properties of an error. */
export interface ErrorDetails {
  /** Time to wait before the next attempt. */
  readonly retryAfterMs?: number;
  readonly items?: readonly RefusedItem[];
  /** An {@link ErrorCause} for a refusal, and otherwise the error that has led to this one. */
  readonly cause?: unknown;
  readonly until?: number | undefined;
  readonly file?: LargeFile | undefined;
  readonly user?: string | undefined;
}

/** The errors that this package rejects with or shows in a snapshot. */
export class RoomkeeperError extends Error {
  override readonly name = "RoomkeeperError";
  readonly code: ErrorCode;
  /** Whether the same call may succeed later. The outbox retries its messages by itself. */
  readonly retry: boolean;
  readonly retryAfterMs: number | undefined;
  readonly items: readonly RefusedItem[];
  /** Why a check or an app refused the message, in its own words: the first reason in `items`. */
  readonly reason?: string | undefined;
  /** With the cause `restricted`: when the restriction ends, in milliseconds since 1970. */
  readonly until?: number | undefined;
  /** With the cause `client_file_too_large`. */
  readonly file?: LargeFile | undefined;
  /** From `requestFrom`: the user who may not be contacted. */
  readonly user?: string | undefined;

  constructor(code: ErrorCode, message: string, retry: boolean, details: ErrorDetails = {}) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause });
    this.code = code;
    this.retry = retry;
    this.retryAfterMs = details.retryAfterMs;
    this.items = details.items ?? [];
    this.reason = this.items[0]?.reason;
    this.until = details.until;
    this.file = details.file;
    this.user = details.user;
  }

  /** For the token callback: nobody is signed in. The client stops asking until `connect` is called. */
  static signedOut(message = "nobody is signed in"): RoomkeeperError {
    return new RoomkeeperError("client_token", message, false);
  }
}
