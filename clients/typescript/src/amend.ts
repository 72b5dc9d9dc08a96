/** Applies edits and redactions to messages that are still in the outbox, so that their former content never leaves the device. */
import { type Group, isIdle, isPart } from "./group.js";
import type { Queue } from "./queue.js";

/**
 * Applies a room's waiting changes to its refused messages, and to its untried ones.
 * @param isExclusive no other tab can begin an attempt now. Otherwise, changes of untried messages wait for the tab that sends them.
 */
export async function amend(queue: Queue, room: string, isExclusive: boolean): Promise<void> {
  const isLocal = ({ action, ended, tried, mayBeStored }: Group) =>
    !action && (ended ? ended.state === "refused" : isExclusive && tried === undefined && !mayBeStored);
  const changes = queue.waiting(room).filter(({ action, tried }) => action && tried === undefined);
  if (changes.length === 0) return;
  const groupOf = new Map<string | undefined, Group>();
  const index = (group: Group) => {
    for (const { id } of group.messages) groupOf.set(id, group);
  };
  queue.of(room).filter(isLocal).forEach(index);
  const writes: Promise<void>[] = [];
  for (const change of changes) {
    const { ref } = change.messages[0]!;
    // An earlier change may have renumbered it.
    const target = queue.get(groupOf.get(ref)?.id ?? "");
    const result = target && apply(queue, change, target);
    if (!result) continue;
    groupOf.delete(ref);
    // An attempt before a refusal may have stored the message, so a further redaction has to reach the server.
    if (!target.ended && !result.successor?.messages.some(({ id }) => id === ref)) queue.withdraw(ref!);
    if (result.successor) index(result.successor);
    writes.push(queue.replace([target, ...result.obsolete], result.successor));
    if (!result.successor && isPart(target)) writes.push(queue.closeGaps([target]));
  }
  const obsolete = isExclusive ? obsoleteIn(queue, room) : [];
  if (obsolete.length > 0) writes.push(queue.replace(obsolete, undefined));
  await Promise.all(writes);
}

/** Returns the untried edits and parts of messages whose redaction waits, and the changes of messages that were taken back. */
function obsoleteIn(queue: Queue, room: string): Group[] {
  const refOf = ({ messages }: Group) => messages[0]!.ref!;
  const waiting = queue.waiting(room);
  const redacted = new Set(waiting.filter(({ action }) => action === "redact").map(refOf));
  const isObsolete = (group: Group) => queue.withdrawn.has(refOf(group)) || (group.action !== "redact" && redacted.has(refOf(group)));
  return waiting.filter((group) => (group.action || isPart(group)) && group.tried === undefined && isObsolete(group));
}

/** Returns what becomes of `target`, and the changes and parts that need no sending; `undefined` if everything stays as it is. */
function apply(queue: Queue, change: Group, target: Group): { successor: Group | undefined; obsolete: Group[] } | undefined {
  const { ref, data } = change.messages[0]!;
  const message = target.messages.find(({ id }) => id === ref)!;
  // The server says why a stream cannot be edited.
  if (message.stream && change.action === "edit") return undefined;
  const followers = queue.referring(target.room, new Set([ref])).filter((group) => (group.action || isPart(group)) && isIdle(group));
  // The server would refuse the parts after a missing one, so a redacted part is sent as `null`, and its redaction follows.
  const keepsPart = isPart(target) && !target.ended;
  if (change.action === "redact" && !keepsPart) {
    const messages = target.messages.filter((other) => other !== message);
    const successor = messages[0] && { ...target, id: messages[0].id, messages };
    // Until the writer is known, the account recognizes the group by its id.
    return successor && target.candidates && !target.ended ? undefined : { successor, obsolete: followers };
  }
  // Programs of earlier releases expect a message of `sendAll` to arrive as edited, so its last edit is still sent, also if
  // the rest of the group is redacted later.
  const isApplied = JSON.stringify(message.data) === JSON.stringify(data);
  const keepsChange = keepsPart || (!target.ended && (target.messages.length > 1 || isApplied));
  const obsolete = followers.slice(0, followers.indexOf(change) + (keepsChange ? 0 : 1));
  if (obsolete.length === 0 && isApplied) return undefined;
  return { successor: { ...target, messages: target.messages.map((other) => (other === message ? { ...other, data } : other)) }, obsolete };
}
