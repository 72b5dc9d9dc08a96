/** Adds to a window what the user has written and the room has not delivered yet: messages, reactions, edits and redactions. */
import { type Undelivered, withChanges } from "../outbox/pending.js";
import type { Message, UnsentMessage } from "../types/messages.js";
import type { WindowItem, WindowSnapshot } from "../types/window.js";
import { roleOf } from "../wire/roles.js";
import type { Row } from "../wire/rows.js";
import { type MessageRange, replaceItem } from "./range.js";
import { knownReactions, presentTotals, type Reaction, recount } from "./totals.js";

type Lists<T> = Pick<WindowSnapshot<T>, "items" | "messages" | "root">;

export class UnsentOverlay<T> {
  /** The last result for each message and what it was made of, so that an unchanged message remains the same object. */
  readonly #results = new WeakMap<object, { readonly inputs: readonly object[]; readonly item: WindowItem<T> }>();

  apply(range: MessageRange<T>, rootId: string | undefined, writes: Undelivered<T>): Lists<T> {
    const roleOfOwn = (message: Message<T>) => roleOf({ ...message, kind: undefined });
    const messages = writes.items.filter((item) => item.kind === "message");
    const fresh = messages.filter((message) => roleOfOwn(message) === "message" && !range.get(message.id));
    const reactions = messages.filter((one) => roleOfOwn(one) === "reaction" && !["refused", "uncertain"].includes(one.state));
    const changes = [...writes.acked.filter(({ kind }) => kind === "edit"), ...writes.unsent.filter(({ action }) => action)];
    const show = (base: WindowItem<T> | Message<T>) => this.#show(base, range, reactions, changes, writes);

    const own = range.isAtEnd ? fresh.filter(({ ref }) => range.selects(ref)).map(show) : [];
    const lists = { items: range.items.concat(own), messages: range.messages.concat(own.filter((item) => item.kind === "message")) };
    const withReaction = (id: string | undefined) =>
      range.items.findLast(
        (item) => item.latestReactions.some((one) => one.id === id) || item.reactionTotals.some(({ own }) => own.includes(id!)),
      );
    const targets = [...reactions.map(({ ref }) => range.get(ref)), ...changes.map(({ ref }) => range.get(ref) ?? withReaction(ref))];
    for (const target of new Set(targets)) if (target && target.id !== rootId) replaceItem(lists, target, show(target));
    const root = range.get(rootId) ?? fresh.find(({ id }) => id === rootId);
    return { ...lists, ...(root && { root: show(root) }) };
  }

  #show(
    base: WindowItem<T> | Message<T>,
    range: MessageRange<T>,
    reactions: readonly Message<T>[],
    changes: readonly (Row | UnsentMessage)[],
    { acked, unsent }: Undelivered<T>,
  ): WindowItem<T> {
    const stored = "replies" in base ? base : withoutRelations(base);
    const raw = range.raw(base.id) ?? {};
    const before = knownReactions(raw);
    const added = reactions.filter(({ id, ref }) => ref === base.id && !before.some((known) => known.id === id));
    // Kinds compare the data before `parse`.
    const all = [...before.map(({ id, from, data }) => ({ kind: "message", id, from, data }) as Message<T>), ...added];
    const inputs = [...added, ...changes.filter(({ ref }) => ref === base.id || all.some(({ id }) => id === ref))];
    const known = this.#results.get(base);
    if (known?.inputs.length === inputs.length && known.inputs.every((input, at) => input === inputs[at])) return known.item;

    let item = stored;
    if (inputs.length > 0) {
      const [changed = stored, ...others] = withChanges([stored, ...stored.latestReactions, ...added], acked, unsent);
      const latestReactions = others.filter((other) => other.kind === "message");
      const after = withChanges(all, acked, unsent).filter((other) => other.kind === "message") as Reaction[];
      const reactionTotals = presentTotals(recount(raw, after, range.reader.isOwn), range.reader);
      const { replies, unreadReplies } = stored;
      const count = stored.reactions + after.length - before.length;
      item = { parts: [], ...changed, replies, unreadReplies, reactions: count, latestReactions, reactionTotals };
    }
    this.#results.set(base, { inputs, item });
    return item;
  }
}

function withoutRelations<T>(message: Message<T>): WindowItem<T> {
  return {
    ...message,
    replies: 0,
    unreadReplies: 0,
    reactions: 0,
    latestReactions: [],
    reactionTotals: [],
    parts: [],
    ...(message.stream && { progress: "streaming" }),
  };
}
