export type ErrorCode = import("@roomkeeper/client").ErrorCode | "bad_request" | "unauthorized" | "forbidden" | "not_found" | "already_exists" | "conflict" | "invalid" | "trimmed" | "recreated" | "too_late" | "gone" | "too_large" | "rate_limited" | "unavailable" | "timeout" | "internal" | "client_offline" | "client_token" | "client_protocol" | "client_storage_full" | "client_storage" | "client_storage_damaged" | "client_closed";
export interface RefusedItem {
    readonly index?: number;
    readonly id?: string;
    readonly reason: string;
}
export interface ErrorDetails {
    readonly retryAfterMs?: number;
    readonly items?: readonly RefusedItem[];
    readonly cause?: unknown;
}
export declare class RoomkeeperError extends Error {
    readonly name = "RoomkeeperError";
    readonly code: ErrorCode;
    readonly retry: boolean;
    readonly retryAfterMs: number | undefined;
    readonly items: readonly RefusedItem[];
    readonly reason?: string | undefined;
    constructor(code: ErrorCode, message: string, retry: boolean, details?: ErrorDetails);
    static signedOut(message?: string): RoomkeeperError;
}
//# sourceMappingURL=errors.d.ts.map