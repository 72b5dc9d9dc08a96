export { type ChatRequest, type Generate, loadRequest, type RequestOptions, respond } from "./backend.js";
export { type RoomTransport, type RoomTransportOptions, roomTransport } from "./transport.js";
export type { Ask, Stop, ToolUpdate } from "./turns.js";
//# sourceMappingURL=index.d.ts.map