/** Keeps the totals of a message's reactions current, from the reactions that the client knows. */

import { byteLength } from "../base/json.js";
import type { Json } from "../types/values.js";
import type { ReactionTotal } from "../types/window.js";
import type { Current, Item, Total } from "../wire/protocol.js";
import type { Reader } from "../wire/rows.js";

/** As in a page. */
const KINDS_MAX = 50;
const KIND_BYTES_MAX = 128;
/** Stands for this client's user. Nobody has an empty name. */
const SELF = "";

export type Reaction = Pick<Item, "id" | "from" | "data">;
export type IsOwn = Reader<unknown>["isOwn"];

interface Tally {
  readonly data: Json;
  readonly users: number;
  readonly before: Set<string>;
  readonly after: Set<string>;
  readonly own: string[];
}

const kinds = new WeakMap<Reaction, string | undefined>();

/** The listed reactions of a message, after the user's older ones, which only its totals name. */
export function knownReactions({ latest_reactions = [], reaction_totals = [] }: Partial<Current>): Item[] {
  const older = reaction_totals.flatMap(({ data, own = [] }) =>
    own.filter((id) => !latest_reactions.some((listed) => listed.id === id)).map((id) => ({ id, data, from: SELF, offset: 0, time: 0 })),
  );
  return [...older, ...latest_reactions];
}

/**
 * Returns a message's totals after its known reactions have changed, most used first. They are exact if the message lists all its
 * reactions, or if only the user's own have changed.
 */
export function recount(message: Partial<Current>, after: readonly Reaction[], isOwn: IsOwn): Total[] {
  const tallies = new Map<string | undefined, Tally>();
  const add = (kind: string, data: Json, users = 0) => tallies.set(kind, { data, users, before: new Set(), after: new Set(), own: [] });
  const count = (reaction: Reaction, side: "before" | "after") => {
    const kind = kindOf(reaction);
    if (kind !== undefined && !tallies.has(kind)) add(kind, reaction.data!);
    const user = isOwn(reaction.from) ? SELF : reaction.from;
    tallies.get(kind)?.[side].add(user);
    if (side === "after" && user === SELF) tallies.get(kind)?.own.push(reaction.id);
  };
  for (const { data, users } of message.reaction_totals ?? []) add(canonical(data), data, users);
  for (const reaction of knownReactions(message)) count(reaction, "before");
  for (const reaction of after) count(reaction, "after");
  return [...tallies]
    .sort(byKey)
    .map(([, { data, users, before, after, own }]) => ({ data, users: Math.max(users - before.size, 0) + after.size, own }))
    .filter(({ users }) => users > 0)
    .sort((a, b) => b.users - a.users)
    .slice(0, KINDS_MAX);
}

/** Leaves out the totals whose data fails `parse`. */
export function presentTotals<T>(totals: readonly Total[], { parse }: Reader<T>): ReactionTotal<T>[] {
  return totals.flatMap(({ data, users, own = [] }) => {
    try {
      return { data: parse(data), users, own };
    } catch {
      return [];
    }
  });
}

/** Equal data has the same kind. Long data has none. */
function kindOf(reaction: Reaction): string | undefined {
  if (!kinds.has(reaction) && reaction.data !== undefined) {
    const text = canonical(reaction.data);
    kinds.set(reaction, byteLength(text) <= KIND_BYTES_MAX ? text : undefined);
  }
  return kinds.get(reaction);
}

function canonical(data: Json): string {
  const isObject = (value: unknown) => typeof value === "object" && value !== null && !Array.isArray(value);
  return JSON.stringify(data, (_, value) => (isObject(value) ? Object.fromEntries(Object.entries(value).sort(byKey)) : value));
}

function byKey([a]: [string | undefined, unknown], [b]: [string | undefined, unknown]): number {
  return a! < b! ? -1 : 1;
}
