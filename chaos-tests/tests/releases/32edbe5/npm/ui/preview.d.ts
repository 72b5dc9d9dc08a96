import { type Readable } from "./message/content.js";
export declare function previewOf(message: Readable): string;
//# sourceMappingURL=preview.d.ts.map