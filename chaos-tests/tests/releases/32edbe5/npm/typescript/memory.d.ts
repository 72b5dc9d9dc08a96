import type { Storage } from "./types.js";
export declare function memoryStorage(): Storage;
//# sourceMappingURL=memory.d.ts.map