/** What the console asks nodes over HTTP. Names are those of `GET /v1/cluster`, see docs/protocol.md. */
import { home } from "./home.js";
import { freshToken, token } from "./token.js";

export interface NodeEntry {
  readonly node: number;
  /** Its client URL. */
  readonly url: string;
  /** Its admin address, host:port or https://host:port, for those who may know it. */
  readonly admin?: string | null;
  readonly zone?: string | null;
  readonly weight: number;
  readonly state: "active" | "draining" | "drained" | "lost";
  readonly votes: boolean;
  /** Heard from within the last seconds. */
  readonly alive: boolean;
  readonly load?: {
    readonly messages_per_s: number;
    readonly bytes_per_s: number;
    readonly deliveries_per_s: number;
    readonly subscribers: number;
    readonly age_ms: number;
  };
}

export interface ShardEntry {
  readonly shard: number;
  readonly owner: number | null;
  readonly epoch: number;
  readonly preferred: number;
  readonly missing_voters?: number;
  readonly replicas: readonly { readonly node: number; readonly lag: number | null; readonly quarantined?: boolean }[];
  readonly moving_to?: readonly number[];
}

export interface ClusterMap {
  readonly cluster: string;
  /** The node that answered. */
  readonly node: number;
  /** The node that leads meta; `null`: the node that answered hears no majority of it. */
  readonly meta_leader: number | null;
  readonly shards: readonly ShardEntry[];
  readonly nodes: readonly NodeEntry[];
}

/** What happened to ownership and replicas. */
export interface ClusterEvent {
  readonly number: number;
  readonly at_ms: number;
  readonly kind: string;
  readonly shard?: number;
  readonly epoch?: number;
  readonly from?: number;
  readonly to?: number;
  readonly reason: string;
  readonly duration_ms?: number;
}

/** The events of one node, or why it told none. */
export interface Told {
  readonly node: number;
  readonly events: readonly ClusterEvent[];
  readonly error?: string;
}

/** Where a room is. */
export interface RoomPlace {
  readonly room: string;
  readonly owner: number | null;
  readonly shard: number;
  readonly epoch: number;
  readonly next: number;
}

/** A request that a node refused. */
export class ApiError extends Error {
  readonly status: number;
  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** A node that takes longer does not answer. */
const PATIENCE_MS = 3_000;

/** Asks a node. */
async function ask<T>(url: string, init: RequestInit = {}): Promise<T> {
  const headers = new Headers(init.headers);
  const bearer = await freshToken();
  if (bearer !== undefined) {
    headers.set("Authorization", `Bearer ${bearer}`);
  }
  const asked = fetch(url, { ...init, headers, signal: AbortSignal.timeout(PATIENCE_MS) });
  const answer = await asked.catch((cause: unknown) => {
    throw new Error("the node does not answer", { cause });
  });
  const body: unknown = await answer.json().catch(() => undefined);
  if (answer.ok) {
    return body as T;
  }
  throw new ApiError(answer.status, reason(body) ?? `HTTP ${answer.status}`);
}

/** Errors are `{"error": "…"}` on the admin port, `{"error": {"message": "…"}}` elsewhere. */
function reason(body: unknown): string | undefined {
  const error = (body as { error?: string | { message?: string } } | undefined)?.error;
  return typeof error === "string" ? error : error?.message;
}

/** The cluster as a node sees it; without `url` as this page's node does. */
export function fetchMap(url = home()): Promise<ClusterMap> {
  return ask(`${url}/v1/cluster`);
}

/** Events of all nodes, of each those after the number given. Admin port only. */
export function fetchEvents(after: ReadonlyMap<number, number>): Promise<readonly Told[]> {
  const seen = Array.from(after, ([node, number]) => `${node}:${number}`).join(",");
  return ask(`${home()}/v1/cluster/events?after=${seen}`);
}

/** Says who asks, where no token does: such clusters believe the name. */
function asker(user: string): Record<string, string> {
  return token() === undefined ? { user } : {};
}

/** Requests for one list. Users who may see few of very many rooms get their list in small parts. */
const LIST_PARTS = 10;

/** The first rooms by name that a user may see, each with the offset of its next message. */
export async function fetchRooms(url: string, user: string, limit: number): Promise<{ readonly room: string; readonly next: number }[]> {
  const rooms = [];
  const query = new URLSearchParams(asker(user));
  for (let part = 0; part < LIST_PARTS && rooms.length < limit; part++) {
    query.set("limit", String(limit - rooms.length));
    const list = await ask<{ rooms: { room: string; next: number }[]; next?: string }>(`${url}/v1/rooms?${query}`);
    rooms.push(...list.rooms);
    if (list.next === undefined) {
      break;
    }
    query.set("after", list.next);
  }
  return rooms;
}

/** When the newest message of a room was stored; `undefined` if there is none that the user may read. */
export async function fetchLastTime(url: string, user: string, name: string): Promise<number | undefined> {
  // Otherwise a page's own node redirects to the owner, which doubles the requests.
  const query = new URLSearchParams({ last: "1", route: "proxy", ...asker(user) });
  try {
    const { items } = await ask<{ items: { time: number }[] }>(`${url}/v1/rooms/${encodeURIComponent(name)}/messages?${query}`);
    return items[0]?.time;
  } catch (error) {
    // Any other error may pass.
    if (error instanceof ApiError && [401, 403, 404].includes(error.status)) {
      return undefined;
    }
    throw error;
  }
}

/** Which node owns a room, asked of any node. */
export function fetchRoom(url: string, name: string): Promise<RoomPlace> {
  return ask(`${url}/v1/rooms/${encodeURIComponent(name)}?route=proxy`);
}

/** Empties a node, or lets it hold shards again. Admin port only. */
export function drain(node: number, how: "drain" | "drain-anyway" | "undrain"): Promise<unknown> {
  const path = how === "undrain" ? "undrain" : `drain?force=${how === "drain-anyway"}`;
  // Pages of other sites cannot send this header.
  return ask(`${home()}/v1/nodes/${node}/${path}`, { method: "POST", headers: { "Roomkeeper-Admin": "1" } });
}
