import type { IncomingMessage } from "node:http";
import type { CheckReply, CheckRequest, Json, Notification, WebhookEvent } from "./types.js";
type AnyRequest = Request | IncomingMessage;
type RawBody = string | Uint8Array;
export declare class WebhookError extends Error {
    readonly name = "WebhookError";
}
export declare class WebhookSecret {
    constructor(secret: string | readonly string[]);
    static fromFile(path: string | URL): WebhookSecret;
    verify<Data = Json>(request: AnyRequest, rawBody?: RawBody): Promise<WebhookEvent<Data>>;
    verifyCheck(request: AnyRequest, rawBody?: RawBody): Promise<CheckRequest>;
}
export declare function notificationsOf<Data>(event: WebhookEvent<Data>): Notification<Data>[];
export declare function answerCheck(check: CheckRequest, reasons: readonly (string | null)[]): CheckReply;
export {};
//# sourceMappingURL=hooks.d.ts.map