/** The rules for discarding, retrying and refusing groups. Each function is one change of the outbox. */

import { successorOf } from "../base/uuid.js";
import type { Life, NewMessage } from "../wire/protocol.js";
import { boundTo, type Ended, filesOf, type Group, isIdle, isPart, type Signature } from "./group.js";
import type { Transaction } from "./transaction.js";

/** Errors that concern the whole publish, not one of its messages. */
export const OF_ALL = ["unauthorized", "forbidden", "not_found", "recreated"];

/** Deletes a message with its group and those together with it, unless a tab may send them or may have sent them. */
export function discard(outbox: Transaction, id: string): boolean {
  const groups = outbox.together(id);
  const { canDelete, isExclusive } = outbox.access;
  const isFinal = (group: Group) => canDelete(group) && (group.ended || (!hasAttempt(group) && isExclusive(group)));
  if (!groups[0] || !groups.every(isFinal)) return false;
  const ids = groups.flatMap((group) => group.messages.map((message) => message.id));
  if (!groups.some((group) => group.action || mayHaveCopy(group))) for (const message of ids) outbox.deleted.add(message);
  outbox.takeBack([...groups, ...outbox.dependents(groups[0].room, ids)]);
  closeGaps(outbox, groups);
  return true;
}

/** Whether the user may discard a failed group because the room has it already. */
function mayHaveCopy(group: Group): boolean {
  const { ended } = group;
  return ended !== undefined && (ended.state === "uncertain" || ended.code === "conflict" || keepsIds(group));
}

/** Records the attempt of a tab that could not write it. That tab may also have prepared pictures only in its memory. */
export function recordAttempt(outbox: Transaction, ids: readonly string[], tried: number): void {
  for (const group of ids.flatMap((id) => outbox.get(id) ?? [])) {
    if (!hasAttempt(group)) outbox.put(group.pictures ? { ...group, mayBeStored: true } : { ...group, tried });
  }
}

function hasAttempt({ tried, pictures, mayBeStored }: Group): boolean {
  return pictures ? mayBeStored === true : tried !== undefined;
}

/** Lowers the indexes of the parts that follow these discarded groups, because their streams are meant to go on without them. */
export function closeGaps(outbox: Transaction, discarded: readonly Group[]): void {
  const gaps = discarded.flatMap((group) => group.messages).filter(({ part_index }) => part_index !== undefined);
  if (gaps.length === 0) return;
  for (const { ref } of gaps) outbox.gaps.push(ref!);
  const renumber = (part: NewMessage): NewMessage => {
    const { ref, part_index: index = 0 } = part;
    const earlier = gaps.filter((gap) => gap.ref === ref && gap.part_index! < index).length;
    return earlier === 0 ? part : { ...part, part_index: index - earlier };
  };
  for (const group of outbox.of(discarded[0]!.room)) {
    if (group.messages.some((part) => renumber(part) !== part)) outbox.put({ ...group, messages: group.messages.map(renumber) });
  }
}

/** The refused and uncertain parts of the streams that these groups of one room continue, in order. */
export function failedParts(outbox: Transaction, groups: readonly Group[]): Group[] {
  const streams = new Set(groups.filter(isPart).map(refOf));
  return streams.size === 0 ? [] : outbox.referring(groups[0]!.room, streams).filter((group) => group.ended && isPart(group));
}

/** What the client knows of a room when the user retries a message. */
export interface RetryTarget {
  /** Set if the room shows `deleted` and may have been private. */
  readonly life: Life | undefined;
  readonly needsRoom: boolean;
  readonly privateLife: string | undefined;
  /** What was written for a private room reaches its successor only after `rejoin`. */
  readonly hasRejoined: boolean;
  readonly signature: Signature;
}

/** Queues a refused or uncertain message again, or all such parts of its stream. Returns false if that has to wait for the disk. */
export function retry(outbox: Transaction, id: string, target: RetryTarget): boolean {
  const failed = outbox.together(id).filter((group) => group.ended);
  const parts = failedParts(outbox, failed);
  if (![...failed, ...parts].every((group) => outbox.canReplace(group))) return false;
  if (parts.length === 0) requeue(outbox, failed, target);
  for (const part of parts) requeue(outbox, outbox.together(part.id), target);
  return true;
}

function requeue(outbox: Transaction, groups: readonly Group[], target: RetryTarget): void {
  if (!groups[0]?.ended) return;
  const { ended, tried, life, created, lineage, privateLife, together, ...first } = groups[0];
  const messages = groups.flatMap((group) => group.messages);
  const needsRoom = life !== undefined || first.needsRoom || ended.state === "uncertain" || target.needsRoom;
  const destination = {
    privateLife: (target.hasRejoined ? undefined : privateLife) ?? target.privateLife,
    ...(target.life && boundTo(target.life)),
    ...(needsRoom && { needsRoom }),
  };
  outbox.erase(groups);
  if (keepsIds(groups[0])) {
    outbox.append({ ...first, ...destination, messages, mayBeStored: true });
    return;
  }
  const { user, login, candidates, mayBeStored, restarts, allowGaps, ...content } = first;
  const renamed = { ...content, id: successorOf(first.id), messages: messages.map((one) => ({ ...one, id: successorOf(one.id) })) };
  // `pictures` names files by their ids: with new ones, the originals would be uploaded.
  const mayBeAttached = first.bytes && !first.pictures && (ended.state === "uncertain" || ended.code === "conflict");
  outbox.append({ ...renamed, ...destination, ...target.signature, ...(mayBeAttached && withNewUploads(renamed)) });
  // Edits and replies follow their target to its new id.
  const ids = new Set(messages.map(({ id }) => id));
  for (const group of outbox.referring(first.room, ids).filter(isIdle)) outbox.put(followRetry(group, ids));
}

/** Has a group refer to the retry of the message that it refers to. */
export function followRetry({ ofRefused, ...group }: Group, retried: ReadonlySet<string>): Group {
  const follow = (message: NewMessage) => (retried.has(message.ref ?? "") ? { ...message, ref: successorOf(message.ref!) } : message);
  return { ...group, messages: group.messages.map(follow) };
}

/** Such a refusal says nothing about earlier attempts, so the server has to recognize the ids in a retry. */
export function keepsIds({ tried, bytes, mayBeStored, ended }: Group): boolean {
  return (tried !== undefined || (bytes !== undefined && mayBeStored === true)) && OF_ALL.includes(ended!.code);
}

/** Gives the uploads of a group new ids, because a stored message may own the former ones. The bytes stay where they are. */
function withNewUploads(group: Group): Pick<Group, "messages" | "bytes"> {
  const files = filesOf(group).map((file) => ({
    ...file,
    id: successorOf(file.id),
    ...(file.thumbnail && { thumbnail: successorOf(file.thumbnail) }),
  }));
  const bytes = Object.entries(group.bytes!).map(([upload, key]) => [successorOf(upload), key]);
  return { messages: [{ ...group.messages[0]!, files }], bytes: Object.fromEntries(bytes) };
}

/** The current versions of those groups whose attempt no tab has ended. */
export function stillOpen(outbox: Transaction, groups: readonly Group[]): Group[] {
  return groups.flatMap(({ id, tried }) => {
    const group = outbox.get(id);
    return group && !group.ended && group.tried === tried ? group : [];
  });
}

/** Stops sending groups. */
export function end(outbox: Transaction, groups: readonly Group[], ended: Ended): void {
  for (const group of stillOpen(outbox, groups)) outbox.put({ ...group, ended });
}

/** Refuses the edits and parts of redacted messages, and removes their content. */
export function refuseDependents(outbox: Transaction, room: string, redacted: ReadonlySet<string>): void {
  const ended: Ended = { state: "refused", code: "gone", message: "the message was redacted", retry: false };
  for (const group of outbox.referring(room, redacted)) {
    const isDone = group.ended?.code === "gone" && group.messages[0]!.data === null;
    if (isDone || !(group.action === "edit" || isPart(group))) continue;
    outbox.erase([group]);
    outbox.put({ ...group, messages: group.messages.map((message) => ({ ...message, data: null })), ended });
  }
}

/** The message that a change or a part belongs to. */
export function refOf({ messages }: Group): string {
  return messages[0]!.ref!;
}
