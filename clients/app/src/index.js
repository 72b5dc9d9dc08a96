// What apps get outside of a node: the same library, with its rows in memory.
import { library, Refused } from "./library.js";
import { Memory } from "./memory.js";

const memory = new Memory();
const made = library(memory);

export { Refused };
export const { app, refuse, table, value, tell, send, grant, revoke, call, cancel } = made;
export const rooms = (apps, options) => memory.rooms(made, apps, options);
