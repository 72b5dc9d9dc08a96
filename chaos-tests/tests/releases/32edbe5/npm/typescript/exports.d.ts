export type * from "./app.js";
export { appRoom } from "./app.js";
export * from "./chat.js";
export type * from "./conversation/types.js";
export * from "./errors.js";
export type * from "./files/types.js";
export type * from "./inbox/types.js";
export { indexedDbStorage } from "./indexeddb.js";
export { memoryStorage } from "./memory.js";
export type * from "./search/types.js";
export type * from "./types.js";
export type * from "./window/types.js";
//# sourceMappingURL=exports.d.ts.map