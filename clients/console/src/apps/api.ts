/** Requests about apps. Versions and logs are on the admin port; rows and timers are on the client port. */
import type { Json } from "@roomkeeper/client";

import { ask, COMMAND_MS, type Endpoint, operate, roomUrl, type Told } from "../api.js";
import { home } from "../home.js";

/** Rows on one page. */
const PAGE = 50;

/** One version of an app. */
export interface Deployment {
  readonly version: number;
  /** The version that brought its code: an earlier one after a rollback, and 0 if the app was removed. */
  readonly code_of: number;
  readonly bytes: number;
  readonly by: string;
  readonly at_ms: number;
}

/** A line of an app's console output, or a fault. */
export interface AppLine {
  readonly number: number;
  readonly at_ms: number;
  /** `null` while the app was loaded. */
  readonly room: string | null;
  readonly level: string;
  readonly text: string;
}

export interface Row {
  readonly table: string;
  /** Empty for a `value`, which is a table of one row. */
  readonly key: string;
  readonly value: Json;
}

export interface Timer {
  readonly key: string;
  /** When it is due, in milliseconds since 1970. */
  readonly at: number;
  readonly event: Json;
}

export interface RowsPage {
  readonly rows: readonly Row[];
  /** `after` of the next page. */
  readonly next?: string | undefined;
  /** The next timers, the earliest first. Only on the first page. */
  readonly timers?: readonly Timer[];
  /** Whether the room has later ones. */
  readonly more_timers?: boolean;
}

/** Each app's versions, oldest first. The last one is current. */
export async function fetchApps(): Promise<ReadonlyMap<string, readonly Deployment[]>> {
  return new Map(Object.entries(await ask<Record<string, Deployment[]>>(`${home()}/v1/apps`, {}, COMMAND_MS)));
}

/** Deploys the code of `version` again, under a new number. */
export function rollBack(app: string, version: number): Promise<unknown> {
  return operate(`/v1/apps/${encodeURIComponent(app)}/rollback?version=${version}`);
}

/** An app's lines on all nodes, of each those after its number in `after`. */
export function fetchLines(app: string, after: string): Promise<readonly Told<AppLine>[]> {
  return ask(`${home()}/v1/cluster/logs?app=${encodeURIComponent(app)}&after=${after}`, {}, COMMAND_MS);
}

/** A page of the rows of one table, or of all if `table` is empty. It has a `next` only if more rows follow. */
export async function fetchRows(endpoint: Endpoint, room: string, table: string, after: string | undefined): Promise<RowsPage> {
  const read = (limit: number, after: string | undefined) => {
    const query = { limit: String(limit), ...(table && { table }), ...(after !== undefined && { after }) };
    return ask<RowsPage>(roomUrl(endpoint, room, "/rows", query), {}, COMMAND_MS);
  };
  const page = await read(PAGE, after);
  // Nodes end the rows with an empty page, and may shorten any other.
  const hasMore = page.next !== undefined && (await read(1, page.next)).rows.length > 0;
  return { ...page, next: hasMore ? page.next : undefined };
}
