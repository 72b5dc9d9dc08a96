import type { Client, ClientOptions } from "./types.js";
export * from "./exports.js";
export declare function createClient(options?: ClientOptions): Client;
//# sourceMappingURL=lazy.d.ts.map