export { InvalidDeviceError } from "./providers/provider.js";
export { Push } from "./push.js";
export type * from "./types.js";
