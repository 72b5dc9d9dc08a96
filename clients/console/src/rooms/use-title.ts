import type { Json } from "@roomkeeper/client";
import { useCallback } from "react";

import { ask, roomUrl } from "../api.js";
import { useEndpoint } from "../use-address.js";
import { useAnswer } from "../use-answer.js";

/** A new description adds no item to the room. */
const EVERY_MS = 10_000;

/** The `title` in a room's `meta`, while the room is live. The room's own status reports what keeps it from being read. */
export function useTitle(name: string, isLive: boolean): string | undefined {
  const endpoint = useEndpoint();
  const load = useCallback(
    async () => (isLive ? ask<{ readonly meta?: { readonly title?: Json } }>(roomUrl(endpoint, name)) : undefined),
    [endpoint, name, isLive],
  );
  const title = useAnswer(load, EVERY_MS).value?.meta?.title;
  return typeof title === "string" && title.trim() !== "" ? title : undefined;
}
