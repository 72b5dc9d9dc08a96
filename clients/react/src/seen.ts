import type { Seen } from "@roomkeeper/client";

import { useClient } from "./provider.js";
import { useReadable } from "./readable.js";

const NOBODY: Seen = {};

/** How far each member of a room with `receipts` has read. A member has seen a message if their number is at least its `offset`. */
export function useSeen(name: string): Seen {
  return useReadable(useClient()?.room(name).seen, NOBODY);
}
