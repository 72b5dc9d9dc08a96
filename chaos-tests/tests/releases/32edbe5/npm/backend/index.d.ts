export { Backend, type BackendOptions } from "./backend.js";
export { RefusedError, RoomkeeperError, UnavailableError, UnknownOutcomeError } from "./errors.js";
export { answerCheck, notificationsOf, WebhookError, WebhookSecret } from "./hooks.js";
export { type KeyOptions, SigningKey, type TokenOptions } from "./tokens.js";
export type * from "./types.js";
//# sourceMappingURL=index.d.ts.map