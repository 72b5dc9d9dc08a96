import type { Grant, GrantedRooms, InboxSnapshot, Room, RoomkeeperError } from "@roomkeeper/client";
import { useCallback, useEffect, useMemo, useState } from "react";

import { noClient, useClient } from "./provider.js";
import { useReadable } from "./readable.js";

/** The rooms in which the user has a grant. */
export interface GrantedRoomList extends InboxSnapshot {
  /** Lists them again now. */
  readonly refresh: GrantedRooms["refresh"];
}

const NO_ROOMS: InboxSnapshot = { status: "loading", rooms: [], badge: { rooms: 0, messages: 0, mentions: 0 } };

/** The user's rooms with their unread counts and last messages. A room appears and disappears with the user's grant. */
export function useGrantedRooms(): GrantedRoomList {
  const list = useClient()?.grantedRooms;
  const snapshot = useReadable(list, NO_ROOMS);
  return useMemo(() => ({ ...snapshot, refresh: list?.refresh ?? noClient }), [list, snapshot]);
}

interface Loaded {
  /** `stale`: shows the last list until the room is joined again. `failed`: `error` says why. */
  readonly status: "loading" | "live" | "stale" | "failed";
  readonly error?: RoomkeeperError;
  /** Sorted by user. */
  readonly grants: readonly Grant[];
  readonly hasMore: boolean;
}

/** A room's grants, and what can be done with them. */
export interface Grants extends Loaded {
  /** Adds the next 100 grants to the list. */
  readonly loadMore: () => void;
  /** Adds a user, or changes the user's actions. */
  readonly grant: Room["grant"];
  /** Removes a user; without an argument, this user leaves. */
  readonly revoke: Room["revoke"];
  /** Keeps a user from sending until a time, and then loads the list again. */
  readonly restrict: Room["restrict"];
}

const PAGE = 100;
const RETRY_MS = 1_000;
const NO_GRANTS: Loaded = { status: "loading", grants: [], hasMore: false };

/**
 * Joins a granted room and returns who may use it. The list is loaded again after each change of a grant, after the hook's own
 * `restrict`, and when a restriction ends. Another client's restriction appears with the next load.
 */
export function useGrants(name: string): Grants {
  const room = useClient()?.room(name);
  const { status, error, accessChanges, restored } = useReadable(room, undefined) ?? {};
  // The list is outdated when this changes.
  const changedAt = accessChanges?.at(-1)?.offset;
  const [pages, setPages] = useState(1);
  // A restriction adds no item to the room.
  const [restrictions, setRestrictions] = useState(0);
  const [loaded, setLoaded] = useState<{ readonly room: Room; readonly list: Loaded }>();

  useEffect(() => {
    // The room has been cleared, for example for another user.
    if (status !== "live" && status !== "stale") setLoaded(undefined);
    if (!room || status !== "live") return;
    let isOver = false;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const run = async () => {
      const list = await load(room, pages);
      if (isOver) return;
      if (!list.error?.retry) setLoaded({ room, list });
      const ms = list.error?.retry ? (list.error.retryAfterMs ?? RETRY_MS) : untilRestrictionEnds(list.grants);
      if (Number.isFinite(ms)) timer = setTimeout(run, Math.min(ms, 2 ** 31 - 1));
    };
    void run();
    return () => {
      isOver = true;
      clearTimeout(timer);
    };
  }, [room, status, changedAt, restored, restrictions, pages]);

  const loadMore = useCallback(() => setPages((count) => count + 1), []);
  const restrict = useCallback<Room["restrict"]>(
    async (user, until) => {
      await (room?.restrict ?? noClient)(user, until);
      setRestrictions((count) => count + 1);
    },
    [room],
  );
  return useMemo(() => {
    const actions = { loadMore, restrict, grant: room?.grant ?? noClient, revoke: room?.revoke ?? noClient };
    if (status === "failed" || status === "deleted") return { ...NO_GRANTS, status: "failed", ...(error && { error }), ...actions };
    const list = loaded && loaded.room === room ? loaded.list : NO_GRANTS;
    return { ...list, ...(list.status === "live" && status !== "live" && { status: "stale" }), ...actions };
  }, [room, status, error, loaded, loadMore, restrict]);
}

/** Infinite without a restriction. This device's clock may be ahead, so one that seems over is looked at again after a pause. */
function untilRestrictionEnds(grants: readonly Grant[]): number {
  const end = Math.min(...grants.map(({ restrictedUntil }) => restrictedUntil ?? Number.POSITIVE_INFINITY));
  const left = end - Date.now();
  return left > 0 ? left : Math.max(RETRY_MS, -left);
}

async function load(room: Room, pages: number): Promise<Loaded> {
  const grants: Grant[] = [];
  let after: string | undefined;
  try {
    do {
      const page = await room.grants({ limit: PAGE, ...(after !== undefined && { after }) });
      grants.push(...page.grants);
      after = page.next;
    } while (after !== undefined && grants.length < pages * PAGE);
    return { status: "live", grants, hasMore: after !== undefined };
  } catch (error) {
    return { ...NO_GRANTS, status: "failed", error: error as RoomkeeperError };
  }
}
