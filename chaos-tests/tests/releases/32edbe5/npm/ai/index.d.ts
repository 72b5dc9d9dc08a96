export { type ChatRequest, type Generate, loadRequest, type RequestOptions, respond } from "./backend.js";
export { type RoomTransport, type RoomTransportOptions, roomTransport } from "./transport.js";
export type { Ask, Deletion, Stop, ToolUpdate } from "./turns.js";
//# sourceMappingURL=index.d.ts.map