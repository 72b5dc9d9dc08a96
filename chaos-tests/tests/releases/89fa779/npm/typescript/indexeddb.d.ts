import type { Storage } from "./types.js";
export declare function indexedDbStorage(name: string): Storage;
