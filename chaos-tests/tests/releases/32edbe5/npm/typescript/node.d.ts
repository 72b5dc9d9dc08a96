import type { Storage } from "./types.js";
export declare function fileStorage(folder: string): Storage;
//# sourceMappingURL=node.d.ts.map