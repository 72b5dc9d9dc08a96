import type { ErrorDetails } from "./types.js";
export declare class RoomkeeperError extends Error {
}
export declare class RefusedError extends RoomkeeperError {
    readonly name = "RefusedError";
    readonly code: string;
    readonly status: number;
    readonly reason: string | undefined;
    readonly details: ErrorDetails;
    constructor(status: number, details: ErrorDetails);
}
export declare class UnavailableError extends RoomkeeperError {
    readonly name = "UnavailableError";
}
export declare class UnknownOutcomeError extends RoomkeeperError {
    readonly name = "UnknownOutcomeError";
    readonly id: string | undefined;
    constructor(cause: unknown, id?: string);
}
//# sourceMappingURL=errors.d.ts.map