import type { WindowItem } from "@roomkeeper/client";
import { wasErased } from "@roomkeeper/client/messenger";
import { useClient } from "@roomkeeper/react";
import { useSyncExternalStore } from "react";

import { originOf } from "./content.js";

/** Unsent messages follow everything else. */
export const offsetOf = (item: WindowItem): number => (item.kind === "gap" ? item.last : item.offset) || Number.POSITIVE_INFINITY;

/** Unlike `useMessages`, it renders again only when the answer changes. */
export function useIsAuthorErased(room: string, item: WindowItem | undefined): boolean {
  const { subscribe, getSnapshot } = useClient()!.room(room);
  const author = item && { user: originOf(item)?.from, offset: offsetOf(item) };
  return useSyncExternalStore(subscribe, () => author !== undefined && wasErased(getSnapshot().accessChanges ?? [], author));
}
