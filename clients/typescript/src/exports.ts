/** The exports that all entry points share. */

export type * from "./api/app.js";
export { appRoom } from "./api/app.js";
export * from "./api/chat.js";
export type * from "./api/client.js";
export type * from "./api/room.js";
export { memoryStorage } from "./storage/memory.js";
export type * from "./types/connection.js";
export type * from "./types/consumer.js";
export type * from "./types/conversation.js";
export * from "./types/errors.js";
export type * from "./types/files.js";
export type * from "./types/inbox.js";
export type * from "./types/members.js";
export type * from "./types/messages.js";
export type * from "./types/options.js";
export type * from "./types/outbox.js";
export type * from "./types/room.js";
export type * from "./types/search.js";
export type * from "./types/storage.js";
export type * from "./types/values.js";
export type * from "./types/window.js";
