/** The code for files that `lazy.ts` loads as one chunk. */
export * from "../files/index.js";
export { measure } from "./pictures.js";
