/** The interface through which a change reads and writes the outbox. */

import { follow, uuid } from "../base/uuid.js";
import { type Group, isIdle, isPart, isSameAuthor } from "./group.js";
import { placeOf, Table } from "./table.js";

/** It runs several times: on this tab's copy, to show the result at once, and on the disk's groups. So it must have no other effects. */
export type Change<T = void> = (transaction: Transaction) => T;

export interface Access {
  /** Returns a group as this user has to treat it; `undefined` if it is another user's. */
  admit: (group: Group) => Group | undefined;
  /** Whether no other tab can send the group without seeing this transaction's result. */
  isExclusive: (group: Group) => boolean;
  /** Whether a deletion of the group would outlast a reload. */
  canDelete: (group: Group) => boolean;
}

export class Transaction {
  /** Has the groups of all users. The methods of this class return only those of the current user. */
  readonly table: Table;
  /** The groups whose content the user has deleted or replaced. */
  readonly erased: Group[] = [];
  /** The ids of the messages that were redacted before their first attempt. */
  readonly withdrawn = new Set<string>();
  /** The ids of the messages that the user has deleted, and that the room must not have. */
  readonly deleted = new Set<string>();
  /** The ids of the erased groups that nothing replaces. */
  readonly takenBack = new Set<string>();
  /** For each discarded part, the id of its stream. */
  readonly gaps: string[] = [];
  #access: Access;

  constructor(below: Table, access: Access) {
    this.table = new Table(below);
    this.#access = access;
  }

  get access(): Access {
    return this.#access;
  }

  /** Runs a change for the author of a message, even if this tab has another user or does not know its user yet. */
  asAuthorOf(id: string, change: Change<unknown>): void {
    const own = this.#access;
    const target = this.table.get(id) ?? this.table.all().find((group) => group.messages.some((message) => message.id === id));
    if (target && !own.admit(target)) this.#access = { ...own, admit: (group) => (isSameAuthor(group, target) ? group : undefined) };
    change(this);
    this.#access = own;
  }

  get(id: string): Group | undefined {
    const group = this.table.get(id);
    return group && this.access.admit(group);
  }

  all(): Group[] {
    return this.#admitted(this.table.all());
  }

  /** A room's groups, in order. */
  of(room: string): Group[] {
    return this.#admitted(this.table.of(room));
  }

  /** The groups to send to a room, in order. */
  waiting(room: string): Group[] {
    return this.of(room).filter((group) => !group.ended);
  }

  withFiles(): Group[] {
    return this.#admitted(this.table.withFiles());
  }

  /** A room's groups that refer to one of these messages. */
  referring(room: string, ids: { has: (id: string) => boolean }): Group[] {
    return this.of(room).filter((group) => group.messages.some(({ ref }) => ref !== undefined && ids.has(ref)));
  }

  /** The edits, redactions and parts of these messages that have no open attempt. */
  dependents(room: string, ids: readonly string[]): Group[] {
    return this.referring(room, new Set(ids)).filter((group) => (group.action || isPart(group)) && isIdle(group));
  }

  /** Finds the group that contains a message, and those that are stored or refused together with it. */
  together(id: string): readonly Group[] {
    const found = this.get(id) ?? this.all().find((group) => group.messages.some((message) => message.id === id));
    if (!found) return [];
    const room = this.of(found.room);
    const isJoined = (at: number) => {
      const before = room[at - 1];
      const group = room[at];
      if (!before || before.action || before.bytes) return false;
      return group?.together && before.tried === group.tried && !before.ended === !group.ended;
    };
    let first = room.findIndex((group) => group.id === found.id);
    let end = first + 1;
    while (isJoined(first)) first--;
    while (isJoined(end)) end++;
    return room.slice(first, end);
  }

  /** Whether the group has never left the device, and can leave it only as this transaction writes it. */
  isUnsent(group: Group): boolean {
    return group.tried === undefined && !group.mayBeStored && this.access.isExclusive(group);
  }

  /** Whether every tab that retries this failed group will see this transaction's result. */
  canReplace(failed: Group): boolean {
    return this.access.canDelete(failed) || this.access.isExclusive(failed);
  }

  put(group: Group): void {
    this.table.set({ group, isDeleted: false });
  }

  /** Puts a group behind all others. Its id may sort before theirs, for example if the clock was set back. */
  append(group: Group): void {
    follow(this.table.lastPlace);
    this.put(placeOf(group) > this.table.lastPlace ? group : { ...group, order: uuid() });
  }

  delete(id: string): void {
    const group = this.table.get(id);
    if (group) this.table.set({ group, isDeleted: true });
  }

  /** Deletes groups, and has their content removed from the medium and their uploads from the server. */
  erase(groups: readonly Group[]): void {
    for (const group of groups) {
      this.delete(group.id);
      this.erased.push(group);
    }
  }

  /** Erases groups that nothing replaces. That works on a full disk. */
  takeBack(groups: readonly Group[]): void {
    this.erase(groups);
    for (const { id } of groups) this.takenBack.add(id);
  }

  #admitted(groups: readonly Group[]): Group[] {
    return groups.map(this.access.admit).filter((group) => group !== undefined);
  }
}
