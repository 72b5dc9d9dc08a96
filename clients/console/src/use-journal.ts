/** Follows the numbered entries that every node keeps: the cluster's events, and apps' log lines. */
import { useMemo } from "react";

import type { Told } from "./api.js";
import { useAnswer } from "./use-answer.js";

const EVERY_MS = 1_000;

interface Entry {
  readonly number: number;
  readonly at_ms: number;
}

/** An entry with the node that told it. */
export type ToldBy<T extends Entry> = T & { readonly teller: number };

/** Fetches each node's entries after its number in `after`: `1:17,2:4`. */
type FetchEntries<T> = (after: string) => Promise<readonly Told<T>[]>;

interface Journal<T extends Entry> {
  /** The latest first; `undefined` until the first answer. */
  readonly entries: readonly ToldBy<T>[] | undefined;
  /** Nodes that did not answer the last request. */
  readonly silent: readonly number[];
  /** Why this page's node did not. */
  readonly error: unknown;
}

/** The newest `kept` entries of all nodes. Memoize `fetchEntries`. */
export function useJournal<T extends Entry>(fetchEntries: FetchEntries<T>, kept: number): Journal<T> {
  const load = useMemo(() => follower(fetchEntries, kept), [fetchEntries, kept]);
  const { value, error } = useAnswer(load, EVERY_MS);
  return { entries: value?.entries, silent: value?.silent ?? [], error };
}

/** Unique, even across restarts of a node. */
export function entryKey({ teller, number, at_ms }: ToldBy<Entry>): string {
  return `${teller}:${number}:${at_ms}`;
}

/** Returns a function that fetches the new entries and merges them with the known ones. */
function follower<T extends Entry>(fetchEntries: FetchEntries<T>, kept: number) {
  // A node that did not answer may have restarted, and then counts from 1 again.
  const seen = new Map<number, number>();
  let entries: readonly ToldBy<T>[] = [];
  return async () => {
    const after = Array.from(seen, ([node, number]) => `${node}:${number}`).join(",");
    const told = await fetchEntries(after).catch((error: unknown) => {
      seen.clear();
      throw error;
    });
    for (const { node, events, error } of told) {
      const last = events.at(-1);
      if (error !== undefined) {
        seen.delete(node);
      } else if (last) {
        seen.set(node, last.number);
      }
    }
    const fresh = told.flatMap(({ node, events }) => events.map((event) => ({ ...event, teller: node })));
    const all = new Map([...entries, ...fresh].map((entry) => [entryKey(entry), entry]));
    entries = [...all.values()].sort((a, b) => b.at_ms - a.at_ms || b.number - a.number).slice(0, kept);
    return { entries, silent: told.filter(({ error }) => error !== undefined).map(({ node }) => node) };
  };
}
