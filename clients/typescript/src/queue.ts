/**
 * The user's unsent messages: on disk, in memory, and synchronized between tabs. docs/sdk.md specifies their life cycle.
 */
import type { Account } from "./account.js";
import { RoomkeeperError } from "./errors.js";
import type { UnsentBytes } from "./files/bytes.js";
import { bytesOf, FILE_OUTBOX, isGroup, keyOf, OUTBOX } from "./group.js";
import type { Ended, Group } from "./group.js";
import { Store } from "./store.js";
import type { Tabs } from "./tabs.js";
import type { Entry, OutboxSnapshot, UnsentMessage } from "./types.js";
import { follow, uuid } from "./uuid.js";
import type { Vault } from "./vault.js";
import type { Life, NewMessage } from "./wire.js";

/** The discarded parts of at most this many streams are counted. */
const STREAMS_MAX = 10_000;
/** This many ids of messages that the user took back are remembered. */
const TAKEN_BACK_MAX = 1_000;

/** What the caller decides about a new group. */
export interface Draft {
  readonly messages: readonly Omit<NewMessage, "id">[];
  readonly action?: Group["action"];
  readonly life?: Life | undefined;
  readonly together?: boolean;
  readonly allowGaps?: boolean | undefined;
  readonly needsRoom?: boolean;
  readonly privateLife?: string | undefined;
  readonly bytes?: Group["bytes"];
  readonly extraSize?: Group["extraSize"];
  readonly pictures?: Group["pictures"];
}

/** A stored group and the offset of its first message. */
export type Stored = readonly [group: Group, offset: number];

/** Changes that tabs broadcast. */
export interface QueueNews {
  groups?: readonly Group[];
  /** The keys of `groups` and `bytes` that the tab could not write. Earlier releases do not set it. */
  unsaved?: readonly string[];
  stored?: readonly Stored[];
  removed?: readonly string[];
  /** The ids of groups that were discarded, and of messages that were redacted before the server had them. */
  tombstones?: readonly string[];
  sending?: readonly string[];
  paused?: readonly string[];
  /** For each discarded part, the id of its stream. */
  gaps?: readonly string[];
  /** The bytes of `groups` that are in memory. The disk may have failed to store them. */
  bytes?: readonly Entry[];
  /** How far each file of a group is uploaded. */
  progress?: readonly [id: string, files: readonly number[]];
}

export interface QueueHost {
  changed: (room: string) => void;
  /** The groups were stored and leave the queue. Returns entries to write in the same transaction. */
  stored: (groups: readonly Stored[]) => readonly Entry[];
  /** No message will use this upload. */
  abandoned: (room: string, upload: string) => void;
}

interface View {
  readonly group: Group;
  readonly isSending: boolean;
  readonly error: RoomkeeperError | undefined;
  readonly progress: readonly number[] | undefined;
  readonly messages: readonly UnsentMessage[];
}

export class Queue {
  /** By id. `#rooms` has the same groups by room, in order. */
  readonly #groups = new Map<string, Group>();
  readonly #rooms = new Map<string, Group[]>();
  readonly #sending = new Set<string>();
  readonly #errors = new Map<string, RoomkeeperError>();
  readonly #views = new Map<string, View>();
  /** The groups that are `withFiles`. */
  readonly #withFiles = new Map<string, Group>();
  readonly #progress = new Map<string, readonly number[]>();
  /** The number of entries of bytes that are being written. */
  #savingBytes = 0;
  /** Groups that were announced as unsaved, and whether by another tab. The vault reports the failures of this one. */
  readonly #unsaved = new Map<string, boolean>();
  /** Groups that were added before those on disk were known. */
  readonly #early = new Set<string>();
  /** For each running `load`, the groups that were stored or removed since it began. What it has read may still have them. */
  readonly #loads = new Set<Set<string>>();
  /** By stream: the number of discarded parts that its writer has yet to subtract. */
  readonly #discarded = new Map<string, number>();
  /** The ids of the last messages that were redacted before the server had them. */
  readonly withdrawn = new Set<string>();
  /** The last {@link QueueNews.tombstones} of all tabs. A disk that fails or a tab that was frozen may still have their messages. */
  readonly #tombstones = new Set<string>();
  #isRead = false;
  /** Whether the disk has waiting groups that were not admitted. */
  #hasHidden = false;
  #loaded: Promise<void> | undefined;
  /** Whether groups can be sent: those on disk are known, or the disk does not answer. */
  isLoaded = false;
  readonly store: Store<OutboxSnapshot>;

  constructor(
    private readonly vault: Vault,
    private readonly tabs: Tabs,
    private readonly account: Account,
    readonly bytes: UnsentBytes,
    private readonly host: QueueHost,
  ) {
    this.store = new Store(() => this.#snapshot());
  }

  /** Resolves when the groups that earlier pages or processes left have been loaded once for this user. */
  get loaded(): Promise<void> {
    return (this.#loaded ??= this.load());
  }

  /** Loads the groups on disk that are not in memory. */
  load(): Promise<void> {
    const settled = new Set<string>();
    this.#loads.add(settled);
    return this.#load(settled).finally(() => this.#loads.delete(settled));
  }

  async #load(settled: ReadonlySet<string>): Promise<void> {
    const prefixes = [OUTBOX, FILE_OUTBOX];
    const [plain, withFiles] = (await this.account.read()) ? await Promise.all(prefixes.map((prefix) => this.vault.list(prefix))) : [];
    const entries = plain && withFiles && [...plain, ...withFiles];
    this.#hasHidden = false;
    for (const entry of entries ?? prefixes.flatMap((prefix) => this.vault.unsaved(prefix))) {
      const [, value] = entry;
      if (!isGroup(value)) await this.vault.setAside(entry);
      else if (!settled.has(value.id) && !this.#isStale(value) && isNews(value, this.#groups.get(value.id))) this.#admit(value);
    }
    if (entries && !this.#isRead) {
      this.#isRead = true;
      if (entries.length > 0) this.#moveEarly();
      this.#early.clear();
    }
    this.isLoaded = true;
    this.store.changed();
  }

  /** The user may have changed: drops the groups of others from memory. They stay on disk. */
  review(): void {
    const changed: Group[] = [];
    for (const group of [...this.#groups.values()]) {
      const own = this.account.review(group);
      if (own) {
        if (own.user === group.user && own.login === group.login && `${own.candidates}` === `${group.candidates}`) continue;
        changed.push(own);
        // Writing a file again is costly, and needless if its former author still means this user.
        if (group.candidates || !this.account.admit(group)) this.bytes.sign(own);
        continue;
      }
      // It may not have been written yet.
      if (!group.ended) void this.vault.write([toEntry(group), ...this.bytes.take([group])]);
      this.#drop(group.id);
    }
    for (const group of changed) this.#put(group);
    // The others are written as soon as their place is known.
    const placed = changed.filter((group) => this.isLoaded || !this.#early.has(group.id));
    if (placed.length > 0) void this.save(placed);
  }

  /** Loads the groups of a new user. Nothing is sent until then. */
  reload(): Promise<void> {
    this.isLoaded = false;
    return (this.#loaded = this.load());
  }

  /** The groups that have to be on disk, as entries. */
  entries(): readonly Entry[] {
    const groups = [...this.#groups.values()];
    return [...groups.map(toEntry), ...this.bytes.entries(groups)];
  }

  /** The groups that have files, in order. */
  uploads(): Group[] {
    return [...this.#withFiles.values()].filter((group) => group.bytes).sort(inOrder);
  }

  /** Whether a group waits that releases without files do not see. */
  get hasFiles(): boolean {
    return [...this.#withFiles.values()].some((group) => !group.ended);
  }

  /** Names of the rooms with unsent messages. */
  rooms(): string[] {
    return [...this.#rooms.keys()];
  }

  /** A room's groups, in order. */
  of(room: string): readonly Group[] {
    return this.#rooms.get(room) ?? [];
  }

  /** The groups to send to a room, in order. */
  waiting(room: string): Group[] {
    return this.of(room).filter((group) => !group.ended);
  }

  /** A room's groups that refer to one of these messages. */
  referring(room: string, ids: { has: (id: string) => boolean }): Group[] {
    return this.of(room).filter((group) => group.messages.some(({ ref }) => ref !== undefined && ids.has(ref)));
  }

  get isEmpty(): boolean {
    return [...this.#groups.values()].every((group) => group.ended);
  }

  /** Whether nothing waits, including groups on disk that may turn out to be this user's. */
  get isDrained(): boolean {
    return this.isLoaded && this.isEmpty && (this.account.isKnown || !this.#hasHidden);
  }

  /** The user whose groups these are, if known. */
  get user(): string | undefined {
    return this.account.writer;
  }

  /** The group with this id. */
  get(id: string): Group | undefined {
    return this.#groups.get(id);
  }

  /** Finds the group that contains a message, and those that are stored or refused together with it. */
  together(id: string): readonly Group[] {
    const found = this.#groups.get(id) ?? [...this.#groups.values()].find((group) => group.messages.some((message) => message.id === id));
    if (!found) return [];
    const room = this.#rooms.get(found.room)!;
    const isJoined = (at: number) => {
      const [before, group] = [room[at - 1], room[at]];
      if (!before || before.action || before.bytes) return false;
      return group?.together && before.tried === group.tried && !before.ended === !group.ended;
    };
    let first = room.indexOf(found);
    let end = first + 1;
    while (isJoined(first)) first--;
    while (isJoined(end)) end++;
    return room.slice(first, end);
  }

  isSending(group: Group): boolean {
    return this.#sending.has(group.id);
  }

  /** Adds a group in memory; `save` writes it to disk. */
  add(room: string, draft: Draft): Group {
    const { messages: drafts, action, life, together, allowGaps, needsRoom, privateLife, bytes, extraSize, pictures } = draft;
    const messages = drafts.map((message) => ({ ...message, id: uuid() }));
    const group = this.account.sign({
      id: messages[0]!.id,
      room,
      messages,
      written: Date.now(),
      ...(life && { life: life.life, created: life.created }),
      ...(together && { together }),
      ...(allowGaps && { allowGaps }),
      ...(privateLife !== undefined && { privateLife }),
      ...(needsRoom && { needsRoom }),
      ...(action && { action }),
      ...(bytes && { bytes, extraSize, pictures }),
      ...((bytes || this.#followsFiles(messages[0]!.ref)) && { withFiles: true }),
    });
    this.#put(group);
    if (!this.#isRead) this.#early.add(group.id);
    return group;
  }

  /** Writes new versions of groups to disk, in one transaction with their new bytes, and tells other tabs. */
  async save(groups: readonly Group[]): Promise<void> {
    // Some may have been stored or discarded meanwhile.
    const current = groups.filter((group) => this.#groups.has(group.id));
    for (const group of current) {
      this.#put(group);
      this.#unsaved.delete(group.id);
    }
    const bytes = this.bytes.take(current);
    this.#savingBytes += bytes.length;
    await this.vault.write([...current.map(toEntry), ...bytes]);
    this.#savingBytes -= bytes.length;
    if (bytes.length > 0) this.store.changed();
    // Some may have left while the disk was slow, and other tabs must not take them back.
    const remaining = current.filter((group) => this.#groups.has(group.id));
    const unsaved = keysOf(remaining).filter((key) => this.vault.lacks(key));
    for (const group of remaining) if (keysOf([group]).some((key) => this.vault.lacks(key))) this.#markUnsaved(group, false);
    this.tabs.tell({ groups: remaining, bytes: this.bytes.entries(remaining), unsaved });
  }

  /**
   * Saves the groups that were announced as unsaved, because their tab may have been closed, and thereby tells all tabs that they are on
   * disk. It needs the lock of the sending tab: another tab's version could replace a newer one, or bring back a sent message.
   */
  async saveAgain(): Promise<void> {
    if (this.#unsaved.size === 0) return;
    this.tabs.later(() => void this.saveAgain());
    if (!this.vault.isDurable) return;
    const save = async (): Promise<void> => {
      await this.load();
      await this.save([...this.#unsaved.keys()].map((id) => this.#groups.get(id)!));
    };
    await (this.tabs.isLeading ? save() : this.tabs.whileNobodySends(save));
  }

  /** Sets the progress of a group's files, in all tabs. */
  advance(id: string, files: readonly number[]): void {
    this.hear({ progress: [id, files] });
    this.tabs.tell({ progress: [id, files] });
  }

  /** Removes groups that the server has stored. */
  async stored(stored: readonly Stored[]): Promise<void> {
    const known = stored.filter(([group]) => this.#groups.has(group.id));
    if (known.length === 0) return;
    const entries = this.host.stored(known);
    for (const [group] of known) this.#settle(group.id);
    if (known.some(([{ bytes }]) => bytes)) this.vault.compact();
    await this.vault.write([...this.#deletions(known.map(([group]) => group)), ...entries]);
    this.tabs.tell({ stored: known });
  }

  async remove(groups: readonly Group[]): Promise<void> {
    const removed = groups.map((group) => group.id);
    for (const id of removed) this.#settle(id);
    for (const { room, bytes = {} } of groups) {
      // A retry may have taken it over.
      const abandoned = Object.keys(bytes).filter((upload) => !this.uploads().some((group) => group.bytes![upload]));
      for (const upload of abandoned) this.host.abandoned(room, upload);
      if (abandoned.length > 0) this.vault.compact();
    }
    await this.vault.write(this.#deletions(groups));
    // Another tab may have told of an earlier write meanwhile.
    for (const id of removed) this.#settle(id);
    this.tabs.tell({ removed });
  }

  /** Removes groups and saves another in one write, and has their content removed from the medium. */
  async replace(groups: readonly Group[], successor: Group | undefined): Promise<void> {
    if (successor) this.#put(successor);
    await Promise.all([successor && this.save([successor]), this.remove(groups.filter(({ id }) => id !== successor?.id))]);
    this.vault.compact();
  }

  withdraw(id: string): void {
    remember(this.withdrawn, id);
    this.#addTombstones([id]);
  }

  /** Removes groups whose messages must never be sent. */
  discard(groups: readonly Group[]): Promise<void> {
    this.#addTombstones(groups.map(({ id }) => id));
    return this.remove(groups);
  }

  /** Lowers the indexes of the parts that follow these discarded groups, because their streams are meant to go on without them. */
  async closeGaps(discarded: readonly Group[]): Promise<void> {
    const gaps = discarded.flatMap((group) => group.messages).filter(({ part_index }) => part_index !== undefined);
    if (gaps.length === 0) return;
    const streams = gaps.map(({ ref }) => ref!);
    this.#countGaps(streams);
    this.tabs.tell({ gaps: streams });
    const renumber = (part: NewMessage): NewMessage => {
      const { ref, part_index: index = 0 } = part;
      const earlier = gaps.filter((gap) => gap.ref === ref && gap.part_index! < index).length;
      return earlier === 0 ? part : { ...part, part_index: index - earlier };
    };
    const later = this.of(discarded[0]!.room).filter(({ messages }) => messages.some((message) => renumber(message) !== message));
    await this.save(later.map((group) => ({ ...group, messages: group.messages.map(renumber) })));
  }

  /** The number of a stream's parts that were discarded since the last call. */
  takeDiscarded(stream: string): number {
    const count = this.#discarded.get(stream) ?? 0;
    this.#discarded.delete(stream);
    return count;
  }

  /** Removes all groups of the user, in all tabs. */
  clear(): Promise<void> {
    return this.discard([...this.#groups.values()]);
  }

  /** Sets whether groups are shown as `sending`, and why the last attempt failed. */
  mark(groups: readonly Group[], isSending: boolean, error?: RoomkeeperError): void {
    const ids = groups.map((group) => group.id);
    this.#mark(ids, isSending);
    for (const id of ids) {
      if (error) this.#errors.set(id, error);
    }
    this.tabs.tell(isSending ? { sending: ids } : { paused: ids });
  }

  /** Applies changes of another tab. */
  hear(news: QueueNews): void {
    const { groups = [], unsaved, stored = [], removed = [], tombstones = [], sending, paused, gaps = [], bytes = [], progress } = news;
    for (const id of tombstones) remember(this.#tombstones, id);
    this.#countGaps(gaps);
    this.bytes.keep(bytes, unsaved);
    for (const group of groups) {
      if (this.#isStale(group)) this.#undo(group);
      else this.#adopt(group, unsaved);
    }
    this.bytes.forget(this.#unused(groups));
    if (progress && this.#groups.has(progress[0])) {
      const [id, files] = progress;
      this.#progress.set(id, files);
      this.#errors.delete(id);
      this.#changed(this.#groups.get(id)!.room);
    }
    const known = stored.filter(([group]) => this.#groups.has(group.id));
    if (known.length > 0) this.host.stored(known);
    const settled = [...stored.map(([group]) => group.id), ...removed];
    const gone = settled.flatMap((id) => this.#groups.get(id) ?? []);
    for (const id of settled) this.#settle(id);
    // The disk may have refused them so far, or may be writing them after the other tab's deletion.
    this.vault.cancel([...gone.map(keyOf), ...this.#unused(gone)]);
    if (sending) this.#mark(sending, true);
    if (paused) this.#mark(paused, false);
  }

  /** The unsent messages of a room, in order. */
  unsent(room: string): readonly UnsentMessage[] {
    return this.#messages(this.of(room));
  }

  /**
   * Moves new groups behind those on disk, which are older. Their ids may say otherwise if this device's clock was set back. Groups that
   * were tried while the disk did not answer stay where they are.
   */
  #moveEarly(): void {
    const early = [...this.#early].map((id) => this.#groups.get(id)!).filter((group) => group.tried === undefined);
    if (early.length > 0) void this.save(early.map((group) => ({ ...group, order: uuid() })));
  }

  /** Whether a group that is `withFiles` has the message `ref`, or has followed that message. */
  #followsFiles(ref: string | undefined): boolean {
    const leads = (group: Group) => group.messages.some((message) => message.id === ref || (!group.bytes && message.ref === ref));
    return ref !== undefined && [...this.#withFiles.values()].some(leads);
  }

  /** The keys of these groups' bytes that no group in the queue needs. */
  #unused(groups: readonly Group[]): string[] {
    const keys = bytesOf(groups);
    const used = new Set(keys.length > 0 ? bytesOf(this.uploads()) : []);
    return keys.filter((key) => !used.has(key));
  }

  /** The entries that delete groups which have left the queue. */
  #deletions(groups: readonly Group[]): Entry[] {
    return [...groups.map(keyOf), ...this.#unused(groups)].map((key) => [key, undefined]);
  }

  #addTombstones(tombstones: readonly string[]): void {
    for (const id of tombstones) remember(this.#tombstones, id);
    this.tabs.tell({ tombstones });
  }

  #isStale({ messages }: Group): boolean {
    return messages.some(({ id }) => this.#tombstones.has(id));
  }

  /** Reverts the write of a tab that had not heard yet that a message was taken back. */
  #undo(stale: Group): void {
    const known = this.#groups.get(stale.id);
    if (this.#tombstones.has(stale.id)) void this.remove([stale]);
    else if (known && !this.#isStale(known)) void this.save([known]);
  }

  /** Takes another tab's version of a group. That tab could not write the keys in `unsaved`. */
  #adopt(group: Group, unsaved: QueueNews["unsaved"]): void {
    this.#admit(group);
    this.#unsaved.delete(group.id);
    if (keysOf([group]).some((key) => unsaved?.includes(key) || this.bytes.unwritten.has(key))) this.#markUnsaved(group, true);
    // The vault would write its older version when the disk recovers. That is better only than one whose bytes it would not write.
    const isWhole = bytesOf([group]).every((key) => !this.bytes.unwritten.has(key) || this.vault.lacks(key));
    if (isWhole && this.vault.lacks(keyOf(group))) void this.vault.write([toEntry(group)]);
  }

  #markUnsaved({ id }: Group, isElsewhere: boolean): void {
    if (this.#groups.has(id)) this.#unsaved.set(id, isElsewhere);
    this.tabs.later(() => void this.saveAgain());
  }

  #countGaps(streams: readonly string[]): void {
    for (const stream of streams) {
      this.#discarded.set(stream, this.takeDiscarded(stream) + 1);
      if (this.#discarded.size > STREAMS_MAX) this.#discarded.delete(this.#discarded.keys().next().value!);
    }
  }

  #admit(group: Group): void {
    const own = this.account.admit(group);
    if (own) return this.#put(own);
    this.#hasHidden ||= !group.ended;
    // It may be admitted later, and is older than what is written until then.
    follow(placeOf(group));
  }

  #put(group: Group): void {
    const known = this.#groups.get(group.id);
    this.#groups.set(group.id, group);
    if (group.withFiles) this.#withFiles.set(group.id, group);
    const room = this.#rooms.get(group.room) ?? [];
    this.#rooms.set(group.room, room);
    const at = known ? room.indexOf(known) : room.length;
    room[at] = group;
    if (group.order !== known?.order || (at > 0 && inOrder(room[at - 1]!, group) > 0)) room.sort(inOrder);
    follow(placeOf(group));
    this.#changed(group.room);
  }

  /** Drops a group that was stored or removed, also from the loads that are running. */
  #settle(id: string): void {
    for (const settled of this.#loads) settled.add(id);
    this.#drop(id);
  }

  #drop(id: string): void {
    const group = this.#groups.get(id);
    if (!group) return;
    for (const known of [this.#groups, this.#errors, this.#views, this.#sending, this.#early, this.#withFiles, this.#progress])
      known.delete(id);
    this.#unsaved.delete(id);
    this.bytes.forget(this.#unused([group]));
    const room = this.#rooms.get(group.room)!;
    room.splice(room.findIndex((other) => other.id === id), 1);
    if (room.length === 0) this.#rooms.delete(group.room);
    this.#changed(group.room);
  }

  #mark(ids: readonly string[], isSending: boolean): void {
    for (const id of ids) {
      const group = this.#groups.get(id);
      if (!group) continue;
      if (isSending) this.#sending.add(id);
      else this.#sending.delete(id);
      this.#changed(group.room);
    }
  }

  /** Lists each message once. Two groups have it while another tab merges or replaces them. */
  #messages(groups: readonly Group[]): UnsentMessage[] {
    const ids = new Set<string>();
    return groups.flatMap((group) => this.#view(group)).filter(({ id }) => !ids.has(id) && ids.add(id));
  }

  /** Returns the same objects until something changes, so that lists can skip them when they render. */
  #view(group: Group): readonly UnsentMessage[] {
    const known = this.#views.get(group.id);
    const isSending = this.#sending.has(group.id);
    const error = this.#errors.get(group.id);
    const progress = this.#progress.get(group.id);
    if (known?.group === group && known.isSending === isSending && known.error === error && known.progress === progress)
      return known.messages;
    const { ended, room, action, written: time } = group;
    const why = ended ? errorOf(ended) : error;
    const state = ended?.state ?? (isSending ? "sending" : "queued");
    const from = group.user ?? this.user ?? "";
    const shared = { room, state, from, own: true, time, ...(action && { action }), ...(why && { error: why }) } as const;
    const files = group.messages[0]!.files?.map((file, at) => ({
      ...file,
      progress: group.tried === undefined ? (progress?.[at] ?? 0) : 1,
    }));
    const messages = group.messages.map(
      ({ part_index, ...message }): UnsentMessage => ({ kind: "message", ...message, ...shared, ...(files && { files }) }),
    );
    this.#views.set(group.id, { group, isSending, error, progress, messages });
    return messages;
  }

  #snapshot(): OutboxSnapshot {
    const groups = [...this.#groups.values()].sort(inOrder);
    const { problem, isDurable } = this.vault;
    const durable = isDurable && this.bytes.unwritten.size + this.#savingBytes === 0 && ![...this.#unsaved.values()].includes(true);
    return { messages: this.#messages(groups), durable, ...(problem && { error: problem }) };
  }

  #changed(room: string): void {
    this.store.changed();
    this.host.changed(room);
  }
}

export function errorOf({ code, message, retry, items = [] }: Ended): RoomkeeperError {
  return new RoomkeeperError(code, message, retry, { items });
}

/** Whether a group on disk replaces the one in memory. That one is newer, unless a tab froze before it could tell of its work. */
function isNews(saved: Group, known: Group | undefined): boolean {
  if (known?.pictures && !saved.pictures) return true;
  return !known || (saved.tried !== undefined && known.tried === undefined && !known.mayBeStored);
}

function remember(ids: Set<string>, id: string): void {
  if (ids.add(id).size > TAKEN_BACK_MAX) ids.delete(ids.keys().next().value!);
}

function keysOf(groups: readonly Group[]): string[] {
  return [...groups.map(keyOf), ...bytesOf(groups)];
}

function toEntry(group: Group): Entry {
  return [keyOf(group), group];
}

function placeOf(group: Group): string {
  return group.order ?? group.id;
}

function inOrder(a: Group, b: Group): number {
  return placeOf(a) < placeOf(b) ? -1 : 1;
}
