import type { Storage } from "./types.js";
export declare function indexedDbStorage(name: string): Storage;
//# sourceMappingURL=indexeddb.d.ts.map