import type { Storage } from "./types.js";
export declare function fileStorage(folder: string): Storage;
