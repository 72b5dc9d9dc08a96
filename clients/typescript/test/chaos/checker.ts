/** Pure functions over a history. Each returns one line per problem, which begins with the name of the rule. */
import { isDeepStrictEqual } from "node:util";
import type { Item } from "../../src/wire/protocol.js";
import type { History, RoomView, Shown, Written } from "./history.js";

/** A window must show at least this many messages, if the room has them. */
const SHOWN_MIN = 10;

type WrittenById = ReadonlyMap<string, Written>;

/** Safety: must be empty at all times. The logs must have been read after the sightings. */
export function findViolations(history: History): string[] {
  const written = byId(history.written);
  return Object.entries(history.logs).flatMap(([room, log]) => [
    ...checkLog(room, log, written),
    ...checkOrder(log, history.written),
    ...checkSightings(room, log, written, history),
  ]);
}

/** Progress: must become empty while a fault lasts. */
export function findUndelivered({ views }: History, messages: readonly Written[]): string[] {
  return views.flatMap(({ page, rooms }) => {
    const shown = byId(rooms.flatMap((room) => room.messages));
    const missing = messages.filter((message) => mustBeStored(message) && !shown.has(message.id));
    return missing.length === 0 ? [] : [`progress: ${page} lacks ${missing.map(({ text }) => text).join(", ")}`];
  });
}

/** Convergence: must become empty once the faults have ended and the users rest. */
export function findDifferences(history: History, users: readonly string[]): string[] {
  const current = new Map(Object.entries(history.logs).map(([room, log]) => [room, currentMessages(log)]));
  const stored = byId([...current.values()].flat());
  const written = byId(history.written);
  const problems = history.written.flatMap((message) => [...checkOutcome(message, stored.get(message.id))]);
  for (const { page, rooms, outbox } of history.views) {
    for (const view of rooms) problems.push(...checkView(`${page} in ${view.room}`, view, current.get(view.room) ?? [], users));
    for (const { state, ref, description } of outbox) {
      // The server rightly refuses the change of a message that is gone.
      const target = written.get(ref ?? "");
      const isExpected = state === "refused" && target !== undefined && !mustBeStored(target);
      if (!isExpected) problems.push(`outbox: ${page} has ${description}`);
    }
  }
  return problems;
}

/** A run without one of these has not tested the rules about it. */
export function countOutcomes({ written, logs, sightings }: History): Record<string, number> {
  const items = Object.values(logs).flat();
  return {
    "stored messages": items.filter(isMessage).length,
    "stored edits": items.filter(({ kind }) => kind === "edit").length,
    "stored redactions": items.filter(({ kind }) => kind === "redaction").length,
    "stored files": items.filter(({ files }) => files?.length).length,
    "successful discards": written.filter(({ isDiscarded }) => isDiscarded).length,
    sightings: sightings.length,
  };
}

export function findUnexercised(history: History): string[] {
  return Object.entries(countOutcomes(history)).flatMap(([name, count]) => (count === 0 ? [`empty: the run has no ${name}`] : []));
}

function* checkLog(room: string, log: readonly Item[], written: WrittenById): Generator<string> {
  const seen = new Set<string>();
  for (const [index, item] of log.entries()) {
    const place = `${room} at ${item.offset}`;
    if (item.offset !== (log[index - 1]?.offset ?? 0) + 1) yield `gap: the log of ${room} lacks the item before ${item.offset}`;
    if (seen.has(item.id)) yield `duplicate: ${place} repeats ${item.id}`;
    seen.add(item.id);
    if (item.kind === "grant") continue;
    const message = written.get(isMessage(item) ? item.id : item.ref!);
    if (message?.room !== room || message.user !== item.from) {
      yield `phantom: no user wrote ${place}: ${JSON.stringify(item)}`;
    } else if (message.isDiscarded) {
      yield `discard: ${place} has the discarded ${message.text}`;
    } else if (item.redacted || item.kind === "redaction") {
      if (!message.isRedacted) yield `phantom: no user redacted ${message.text}, ${place}`;
    } else if (!hasText(message, item.data ?? item.content)) {
      yield `content: ${place} has no text of ${message.text}: ${JSON.stringify(item)}`;
    } else if (isMessage(item) && item.files?.[0]?.size !== message.fileBytes) {
      yield `file: ${message.text}, ${place}, has the files ${JSON.stringify(item.files)}`;
    }
  }
}

/** Only a message with a file can be overtaken by a later one of its page. */
function* checkOrder(log: readonly Item[], written: readonly Written[]): Generator<string> {
  const items = byId(log);
  const lastOfPage = new Map<string, { text: string; offset: number }>();
  for (const { id, page, text, fileBytes } of written) {
    const offset = items.get(id)?.offset;
    if (offset === undefined) continue;
    const last = lastOfPage.get(page);
    if (last && last.offset > offset) yield `order: ${text} overtook ${last.text}`;
    if (fileBytes === undefined) lastOfPage.set(page, { text, offset });
  }
}

function* checkSightings(room: string, log: readonly Item[], written: WrittenById, { sightings }: History): Generator<string> {
  const places = byId(log.filter(isMessage).map(({ id, offset }, index, all) => ({ id, offset, previous: all[index - 1]?.offset })));
  const seenRedacted = new Set<string>();
  for (const { page, user, id, offset, previous, text } of sightings.filter((sighting) => sighting.room === room)) {
    const message = written.get(id);
    const place = places.get(id);
    const showed = `${page} showed ${message?.text ?? id} in ${room} at ${offset}`;
    if (!message || place?.offset !== offset) {
      yield `durability: ${showed}, where the log does not have it`;
      continue;
    }
    // A user's own message appears with its ack, and own changes appear before the server has them.
    const isOwn = message.user === user;
    if (previous !== undefined && previous >= offset) yield `order: ${showed}, below ${previous}`;
    else if (previous !== undefined && previous !== place.previous && !isOwn) yield `gap: ${showed}, right below ${previous}`;
    if (text === null ? !message.isRedacted : !hasText(message, text)) yield `content: ${showed} with the text ${text}`;
    if (text === null) seenRedacted.add(`${page} ${id}`);
    else if (!isOwn && seenRedacted.has(`${page} ${id}`)) yield `redaction: ${showed} again after its redaction`;
  }
}

function* checkOutcome(message: Written, stored: Shown | undefined): Generator<string> {
  if (stored === undefined) {
    if (mustBeStored(message)) yield `lost: ${message.room} lacks ${message.text}`;
    return;
  }
  const allowed = finalTexts(message);
  if (!allowed.includes(stored.text)) yield `final text: ${message.text} ends as ${stored.text}, not as one of ${JSON.stringify(allowed)}`;
}

/** An edit supersedes the earlier ones of its page, and the text that its page showed. Other edits are concurrent, and any may win. */
function finalTexts({ text, edits, isRedacted }: Written): (string | null)[] {
  if (isRedacted) return [null];
  if (edits.length === 0) return [text];
  return edits
    .filter((edit, index) => !edits.slice(index + 1).some(({ page, replaces }) => page === edit.page || replaces === edit.text))
    .map((edit) => edit.text);
}

function* checkView(name: string, view: RoomView, current: readonly Shown[], users: readonly string[]): Generator<string> {
  if (view.status !== "live") yield `status: ${name} is ${view.status}`;
  for (let back = 1; back <= Math.max(view.messages.length, SHOWN_MIN); back++) {
    const shown = view.messages.at(-back);
    const expected = current.at(-back);
    if (isDeepStrictEqual(shown, expected)) continue;
    yield `window: ${name} shows ${JSON.stringify(shown)} instead of ${JSON.stringify(expected)}`;
    break;
  }
  const newest = current.findLast(({ text }) => text !== null)?.text ?? null;
  if (view.preview !== newest) yield `inbox: ${name} previews ${view.preview} instead of ${newest}`;
  if (!isDeepStrictEqual(view.present, users)) yield `presence: ${name} lists [${view.present}]`;
}

function currentMessages(log: readonly Item[]): Shown[] {
  const edited = new Map(log.filter(({ kind }) => kind === "edit").map(({ ref, content }) => [ref, content]));
  return log
    .filter(isMessage)
    .map(({ id, offset, redacted, data }) => ({ id, offset, text: redacted ? null : String(edited.get(id) ?? data) }));
}

function mustBeStored({ isDiscarded, isRedacted, mayBeLost }: Written): boolean {
  return !isDiscarded && !isRedacted && !mayBeLost;
}

function hasText(message: Written, text: unknown): boolean {
  return text === message.text || message.edits.some((edit) => edit.text === text);
}

function isMessage({ kind }: Item): boolean {
  return kind === undefined;
}

function byId<T extends { readonly id: string }>(values: readonly T[]): Map<string, T> {
  return new Map(values.map((value) => [value.id, value]));
}
