/** Groups in memory, in layers: a table holds its differences from the table below it. */
import type { Group } from "./group.js";

/** The index of the groups that are `withFiles`. Each other index is a room's name. */
const WITH_FILES = Symbol();
type Index = string | typeof WITH_FILES;

export interface Row {
  readonly group: Group;
  readonly isDeleted: boolean;
}

export class Table {
  /** The differences, by id. */
  readonly rows = new Map<string, Row>();
  readonly #indexes = new Map<Index, Set<string>>();
  readonly #sorted = new Map<Index, readonly Group[]>();
  #changedRooms = new Set<string>();
  /** No group has a later place. */
  lastPlace: string;

  /** @param below must not change while this table is in use */
  constructor(private readonly below?: Table) {
    this.lastPlace = below?.lastPlace ?? "";
  }

  get(id: string): Group | undefined {
    const row = this.rows.get(id);
    if (!row) return this.below?.get(id);
    return row.isDeleted ? undefined : row.group;
  }

  /** A room's groups, in order. */
  of(room: string): readonly Group[] {
    return this.#list(room);
  }

  withFiles(): readonly Group[] {
    return this.#list(WITH_FILES);
  }

  /** All groups, in no particular order. */
  all(): Group[] {
    return this.#merge(this.below?.all(), this.rows.keys());
  }

  set(row: Row): void {
    const { group } = row;
    const isKept = !row.isDeleted || this.below !== undefined;
    if (isKept) this.rows.set(group.id, row);
    else this.rows.delete(group.id);
    const indexes: Index[] = group.withFiles ? [group.room, WITH_FILES] : [group.room];
    for (const index of indexes) {
      const ids = this.#indexes.get(index) ?? new Set();
      if (isKept) ids.add(group.id);
      else ids.delete(group.id);
      if (ids.size > 0) this.#indexes.set(index, ids);
      else this.#indexes.delete(index);
      this.#sorted.delete(index);
    }
    if (placeOf(group) > this.lastPlace) this.lastPlace = placeOf(group);
    this.#changedRooms.add(group.room);
  }

  /** The rooms of the rows that were set since the last call. */
  takeChangedRooms(): Set<string> {
    const rooms = this.#changedRooms;
    this.#changedRooms = new Set();
    return rooms;
  }

  #list(index: Index): readonly Group[] {
    const below = this.below ? this.below.#list(index) : [];
    const ids = this.#indexes.get(index);
    if (!ids) return below;
    const sorted = this.#sorted.get(index) ?? this.#merge(below, ids).sort(inOrder);
    this.#sorted.set(index, sorted);
    return sorted;
  }

  #merge(below: readonly Group[] | undefined, ids: Iterable<string>): Group[] {
    const groups = below?.filter(({ id }) => !this.rows.has(id)) ?? [];
    for (const id of ids) {
      const group = this.get(id);
      if (group) groups.push(group);
    }
    return groups;
  }
}

export function placeOf(group: Group): string {
  return group.order ?? group.id;
}

export function inOrder(a: Group, b: Group): number {
  return placeOf(a) < placeOf(b) ? -1 : 1;
}
