/** Who may read what, and which text may still exist. The model has one room name, and knows no lives or ids. */
import type { Body, Mark } from "./attachments.js";
import { successorIn } from "./rules/people.js";
import {
  type Access,
  type Actor,
  type Backup,
  BEGINNING,
  type Cluster,
  type Content,
  type Departure,
  type Device,
  type Entry,
  type GrantChange,
  type GrantOptions,
  type Marks,
  type Place,
  type Registration,
  type Removal,
  type Room,
  type Setting,
  type Start,
  type User,
  type Vote,
} from "./state.js";
import type { Text } from "./text.js";

const FIRST_REGISTRATION: Registration = { time: 0, wallMs: 0 };

export function texts(entries: Entry[]): Text[] {
  return entries.map((entry) => entry.text);
}

function newCluster(founded: number): Cluster {
  return {
    founded,
    removals: [],
    revocations: [],
    formerCreator: undefined,
    blocks: new Map(),
    signOuts: new Map(),
    hasCheck: false,
    keepsDeleted: false,
    trash: [],
  };
}

function newDevice(): Device {
  return { isOnline: true, isExempt: false, opened: undefined, status: "detached", knowsOpenRoom: false, outbox: [], refused: [] };
}

/** The last manager hands over. Returns the successor, if there is one. */
function removeGrant(room: Room, user: User): User | undefined {
  const wasManager = room.grants.get(user)?.isManager;
  room.grants.delete(user);
  const successor = wasManager ? successorIn(room) : undefined;
  if (successor) room.grants.get(successor)!.isManager = true;
  return successor;
}

export class Model {
  room: Room | undefined;
  readonly devices: Record<User, Device> = { ann: newDevice(), bob: newDevice(), eve: newDevice() };
  /** The room that a consumer is reading, by its `created`. */
  consumed: number | undefined;
  /** Oldest first. */
  readonly backups: Backup[] = [];
  /** The users whose other client is subscribed: to which room, and up to which time it is known to have all texts. */
  readonly followers = new Map<User, { room: number; checked: number }>();
  /** The texts that clients have stored while the cluster had a check. */
  readonly checked = new Set<Text>();
  /** The names and contents of all files so far, whatever became of them. */
  readonly names: Mark[] = [];
  readonly bodies: Body[] = [];
  /** What each user's tickets were issued for: the room by its `began`, and the token. */
  readonly tickets = new Map<User, { began: number; isExempt: boolean; isRevoked: boolean }>();
  /** Each user begins with one. */
  readonly registrations: Record<User, Registration[]> = {
    ann: [FIRST_REGISTRATION],
    bob: [FIRST_REGISTRATION],
    eve: [FIRST_REGISTRATION],
  };
  lockedOut: User | undefined;
  /** Whether the room's customer has reached its limit of bytes. */
  isFull = false;
  /** When the wall clock jumped, and how many backups there were. */
  jump: { time: number; backups: number } | undefined;
  #cluster = newCluster(0);
  /** A logical clock, which no restore turns back. */
  #time = 0;

  get time(): number {
    return this.#time;
  }

  get formerCreator(): Actor | undefined {
    return this.#cluster.formerCreator;
  }

  get blocks(): Cluster["blocks"] {
    return this.#cluster.blocks;
  }

  get signOuts(): Cluster["signOuts"] {
    return this.#cluster.signOuts;
  }

  get hasCheck(): boolean {
    return this.#cluster.hasCheck;
  }

  set hasCheck(hasCheck: boolean) {
    this.#cluster.hasCheck = hasCheck;
  }

  get keepsDeleted(): boolean {
    return this.#cluster.keepsDeleted;
  }

  set keepsDeleted(keepsDeleted: boolean) {
    this.#cluster.keepsDeleted = keepsDeleted;
  }

  get trash(): Room[] {
    return this.#cluster.trash;
  }

  get hasErasures(): boolean {
    return this.#cluster.removals.some(({ kind }) => kind === "erasure");
  }

  /** The entries of deleted rooms that the nodes' disks may have. */
  trashed(): Entry[] {
    return this.trash.flatMap(({ log }) => log.filter((entry) => !entry.isRemoved));
  }

  get log(): Entry[] {
    return this.room?.log ?? [];
  }

  /** A copy on which commands can be tried. */
  fork(): Model {
    const copy: Model = Object.assign(new Model(), structuredClone({ ...this }));
    copy.#cluster = structuredClone(this.#cluster);
    copy.#time = this.#time;
    return copy;
  }

  entry(text: Text): Entry | undefined {
    return this.log.find((entry) => entry.text === text);
  }

  /** @param isExempt whether the token has `manage`. The default is that of the user's device. */
  hasAccess(user: User, isExempt = this.devices[user].isExempt): boolean {
    return this.#since(user, isExempt) !== Infinity;
  }

  /** What the user may see, including trimmed entries, which a device may keep. An edit or a part is hidden if its message is. */
  visible(user: User, isExempt = this.devices[user].isExempt): Entry[] {
    if (this.room?.isExpired) return [];
    return this.log.filter((entry) => !entry.isRemoved && this.entry(entry.message)!.time >= this.#since(user, isExempt));
  }

  /** The messages of the user's pages. */
  messages(user: User, isExempt?: boolean): Entry[] {
    return this.visible(user, isExempt).filter(({ kind, author, isTrimmed }) => kind === "message" && author !== "timer" && !isTrimmed);
  }

  parts(stream: Text): Text[] {
    return texts(this.retained().filter(({ kind, message }) => kind === "part" && message === stream));
  }

  /** The users with a grant, by name. */
  members(): string[] {
    return [...this.room!.grants.keys(), ...(this.room!.hasOperator ? ["operator"] : [])].sort();
  }

  managers(): string[] {
    return this.members().filter((member) => member === "operator" || this.room!.grants.get(member as User)!.isManager);
  }

  /** Whether somebody else has revoked the user's last grant. That does not hold against the next user of an erased name. */
  wasRemoved(user: User): boolean {
    const change = this.#lastChange(user);
    if (change?.departure !== "removed") return false;
    return !this.#cluster.removals.some((removal) => removal.kind === "erasure" && removal.user === user && removal.time > change.time);
  }

  /** The offset of a read mark, or 0. */
  cursor(user: User, place: Place): number {
    return this.room?.marks.get(user)?.cursors.get(place) ?? 0;
  }

  /** What the node must serve. */
  retained(): Entry[] {
    return this.log.filter((entry) => !entry.isRemoved && !entry.isTrimmed);
  }

  /** Leaves out the lingering parts that the user, or else the operator, may still read. */
  withoutLingering(found: Text[], user?: User, isExempt?: boolean): Text[] {
    const entries = user ? this.visible(user, isExempt) : this.log.filter((entry) => !entry.isRemoved);
    const lingering = texts(entries.filter((entry) => entry.isLingering));
    return found.filter((text) => !lingering.includes(text));
  }

  /** The content of a message after its edits. */
  latest(message: Text): Text {
    return this.log.findLast((entry) => entry.message === message && entry.kind !== "part")!.text;
  }

  progress({ text, time }: Entry): "streaming" | "ended" | "abandoned" {
    if (this.log.some(({ message, stream }) => message === text && stream === "end")) return "ended";
    return time < (this.jump?.time ?? 0) ? "abandoned" : "streaming";
  }

  create(access: Access): void {
    const created = ++this.#time;
    this.room = {
      created,
      began: created,
      lineage: new Map([[created, Infinity]]),
      access,
      log: [],
      votes: [],
      uploads: [],
      grants: new Map(),
      marks: new Map(),
      creator: { name: "operator", isSuspect: false, isImported: false },
      hasOperator: access === "granted",
      isDirect: false,
      title: undefined,
      hasReceipts: false,
      settings: new Map(),
      restrictions: new Map(),
      starts: new Set(),
      timers: [],
      isExpired: false,
    };
  }

  /** A backend that names the members gets no grant. */
  createConversation(name: Actor, members: User[], title: string | undefined, hasReceipts = true): void {
    this.create("granted");
    const creator = { name, isSuspect: name !== "operator", isImported: false };
    this.room = { ...this.room!, creator, hasOperator: false, title, hasReceipts };
    if (name !== "operator") this.grant(name, { isManager: true });
    for (const member of members) this.grant(member, {});
  }

  delete(): void {
    this.#cluster.formerCreator = this.room!.access === "granted" ? this.room!.creator.name : undefined;
    if (this.keepsDeleted) this.trash.push(this.room!);
    this.room = undefined;
  }

  /** The room continues its life, without what was removed since. */
  undelete(deleted: Room): void {
    this.purge(deleted);
    this.room = deleted;
    deleted.uploads = [];
    for (const removal of this.#cluster.removals) this.#apply(removal);
    for (const user of deleted.grants.keys()) {
      this.#narrowGrant(user);
      if (!deleted.grants.has(user)) deleted.settings.delete(user);
    }
    this.#recordReturnedGrants(deleted);
  }

  purge(deleted: Room): void {
    this.trash.splice(this.trash.indexOf(deleted), 1);
  }

  /** Without an entry, trims them all. */
  trimBefore(first: Entry | undefined): void {
    for (const entry of this.log) {
      if (entry.time < (first?.time ?? Infinity)) {
        entry.isTrimmed = true;
        entry.isLingering = false;
      } else if (entry.kind === "part" && !entry.isTrimmed && this.entry(entry.message)!.isTrimmed) {
        entry.isTrimmed = true;
        entry.isLingering = true;
      }
    }
  }

  follow(user: User): void {
    this.followers.set(user, { room: this.room!.created, checked: 0 });
  }

  /** A grant shows no more than its giver sees. */
  grant(user: User, { since, isManager = false, startsRead }: GrantOptions, giver: Actor = "operator"): void {
    const { grants, starts } = this.room!;
    const time = ++this.#time;
    const former = grants.get(user)?.start;
    const widest = giver === "operator" || this.devices[giver].isExempt ? BEGINNING : grants.get(giver)!.start;
    let start = former ?? (since === "now" ? { origin: time, since: time } : widest);
    if (since === "beginning" && widest.since < start.since) start = widest;
    if (startsRead && !former) this.#changeMarks(user).start = time;
    const isDemoted = !isManager && grants.get(user)?.isManager;
    grants.set(user, { time, start, isManager });
    starts.add(start.since);
    if (isDemoted || this.#lastChange(user)) this.#recordGrant(user);
  }

  mark(user: User, place: Place, offset: number): void {
    if (offset > this.cursor(user, place)) this.#changeMarks(user).cursors.set(place, offset);
  }

  #changeMarks(user: User): Marks {
    const marks = { cursors: new Map(), start: 0, ...this.room!.marks.get(user), time: ++this.#time };
    this.room!.marks.set(user, marks);
    return marks;
  }

  /** Months pass. Messages, grants and read marks stay. */
  jumpTo(nowMs: number): void {
    const room = this.room!;
    this.jump = { time: ++this.#time, backups: this.backups.length };
    room.uploads = [];
    this.trash.length = 0;
    for (const [user, { until }] of room.restrictions) if (until < nowMs) room.restrictions.delete(user);
    for (const setting of room.settings.values()) if ((setting.mutedUntil ?? 0) < nowMs) setting.mutedUntil = undefined;
    for (const tickets of this.tickets.values()) tickets.isRevoked = true;
  }

  append(author: Entry["author"], text: Text, content: Content = { kind: "message", text, message: text }): void {
    this.room!.log.push({ ...content, author, time: ++this.#time, isTrimmed: false, isLingering: false, isRemoved: false });
    if (this.hasCheck && author !== "timer") this.checked.add(text);
  }

  vote(vote: Omit<Vote, "time" | "isRemoved">): void {
    this.room!.votes.push({ ...vote, time: ++this.#time, isRemoved: false });
  }

  upload(user: User, body: Body, received: number): void {
    this.room!.uploads.push({ user, body, received, time: ++this.#time });
  }

  endUpload({ mark }: Body): void {
    this.room!.uploads = this.room!.uploads.filter(({ body }) => body.mark !== mark);
  }

  revokeTokens(user: User): void {
    this.followers.delete(user);
    const tickets = this.tickets.get(user);
    if (tickets) tickets.isRevoked = true;
  }

  signOut(user: User): void {
    this.revokeTokens(user);
    this.signOuts.set(user, ++this.#time);
  }

  register(user: User, wallMs: number): void {
    this.registrations[user].push({ time: ++this.#time, wallMs });
  }

  setBlock(user: User, other: User, isBlocked: boolean): void {
    const users = new Set(this.blocks.get(user)?.users);
    if (isBlocked) users.add(other);
    else users.delete(other);
    this.blocks.set(user, { time: ++this.#time, users: [...users] });
  }

  notify(user: User, setting: Setting): void {
    this.room!.settings.set(user, { ...setting, time: ++this.#time });
  }

  restrict(user: User, until: number): void {
    if (until === 0) this.room!.restrictions.delete(user);
    else this.room!.restrictions.set(user, { time: ++this.#time, until });
  }

  redact(message: Text): void {
    this.#remove({ kind: "redaction", message });
  }

  revoke(user: User, departure: Departure): void {
    if (!this.room?.grants.has(user)) return;
    const successor = removeGrant(this.room, user);
    this.room.settings.delete(user);
    this.#recordGrant(user, departure);
    if (successor && this.#lastChange(successor)) this.#recordGrant(successor);
  }

  erase(user: User): void {
    this.signOut(user);
    this.revoke(user, "left");
    for (const { created, grants } of this.trash) {
      if (grants.has(user)) this.#cluster.revocations.push({ time: ++this.#time, room: created, user, start: undefined, isManager: false });
    }
    this.#remove({ kind: "erasure", user, time: ++this.#time });
  }

  backUp(lastOffset: number): void {
    const backup = structuredClone({ room: this.room, cluster: this.#cluster });
    backup.room?.lineage.set(backup.room.began, lastOffset);
    this.backups.push(backup);
  }

  /** Everything after the backup is lost, except the removals, revocations, blocks and room settings that newer backups record. */
  restoreCluster(backup: number): void {
    const saved = structuredClone(this.backups[backup]!);
    this.room = saved.room && { ...saved.room, began: ++this.#time };
    this.room?.lineage.set(this.room.began, Infinity);
    this.#cluster = saved.cluster;
    const latest = this.backups.slice(backup + 1).findLast(({ room }) => room && room.began === saved.room?.began)?.room;
    if (latest) {
      const { restrictions, title, hasReceipts } = structuredClone(latest);
      Object.assign(this.room!, { restrictions, title, hasReceipts });
    }
    const newer = this.#newerClusters(backup);
    for (const [user, list] of newer.flatMap(({ blocks }) => [...blocks])) {
      if (list.time > (this.blocks.get(user)?.time ?? 0)) this.blocks.set(user, structuredClone(list));
    }
    for (const removal of newer.flatMap(({ removals }) => removals)) this.#remove(removal);
    for (const [user, time] of newer.flatMap(({ signOuts }) => [...signOuts])) {
      if (time > (this.signOuts.get(user) ?? 0)) this.signOuts.set(user, time);
    }
    const { revocations } = this.#cluster;
    const known = revocations.at(-1)?.time ?? 0;
    const later = newer.flatMap((cluster) => cluster.revocations).filter(({ time }) => time > known);
    revocations.push(...later.sort((one, other) => one.time - other.time));
    for (const user of this.room?.grants.keys() ?? []) {
      if ((this.#lastChange(user)?.time ?? 0) > known) this.#narrowGrant(user);
      if (!this.room!.grants.has(user)) this.room!.settings.delete(user);
    }
  }

  restoreRoom(backup: number, grants: "current" | "saved"): void {
    this.importRoom(backup, grants, this.#newerClusters(backup));
  }

  /** Takes back no removal that is known, except revocations if the saved grants are chosen. */
  importRoom(backup: number, grants: "current" | "saved", newer: Cluster[] = []): void {
    this.#import(structuredClone(this.backups[backup]!.room!), grants, newer);
  }

  #import(room: Room, grants: "current" | "saved", newer: Cluster[]): void {
    const erasures = newer.flatMap(({ removals }) => removals.filter(({ kind }) => kind === "erasure"));
    const original = this.room?.created === room.created ? this.room : undefined;
    if (this.room && this.keepsDeleted) this.trash.push(structuredClone(this.room));
    this.room = room;
    room.began = ++this.#time;
    room.lineage.set(room.began, Infinity);
    room.uploads = [];
    room.creator = original?.creator ?? { ...room.creator, isSuspect: room.creator.isSuspect || room.hasOperator, isImported: true };
    for (const removal of [...this.#cluster.removals, ...erasures]) this.#apply(removal);
    for (const { text, isRemoved } of [...(original?.log ?? []), ...(original?.votes ?? [])]) {
      if (isRemoved) this.#apply({ kind: "redaction", message: text });
    }
    if (grants === "current") this.#keepRights(room, original, newer);
    this.#recordReturnedGrants(room);
  }

  #recordReturnedGrants(room: Room): void {
    for (const [user, { isManager }] of room.grants) {
      const change = this.#lastChange(user);
      if (change && (!change.start || isManager !== change.isManager)) this.#recordGrant(user);
    }
  }

  #keepRights(room: Room, original: Room | undefined, newer: Cluster[]): void {
    if (original) {
      for (const [user, grant] of original.grants) grant.start = this.#carry(grant.start, room.grants.get(user)?.start);
      const { grants, restrictions, settings, title, hasReceipts } = original;
      Object.assign(room, { grants, restrictions, settings, title, hasReceipts });
      return;
    }
    // What the backups' place knows applies too, unless this cluster has changed that grant since.
    const recorded = newer.flatMap(({ revocations }) => revocations).toSorted((one, other) => one.time - other.time);
    const latest = recorded.filter(({ user, time }) => time >= (this.#lastChange(user)?.time ?? 0));
    for (const user of room.grants.keys()) this.#narrowGrant(user, latest);
    for (const user of room.grants.keys()) this.#narrowGrant(user);
  }

  /** Takes from a restored grant what its user has lost since. */
  #narrowGrant(user: User, changes: GrantChange[] = this.#cluster.revocations): void {
    const { grants } = this.room!;
    const grant = grants.get(user)!;
    const change = this.#lastChange(user, changes);
    if (!change) return;
    if (change.start) grant.isManager &&= change.isManager;
    const start = change.start && this.#carry(change.start, grant.start);
    if (!start) removeGrant(this.room!, user);
    else if (start.since >= grant.start.since) grant.start = start;
  }

  /** Finds a start in the restored log, where `saved` is the same user's. A log that lacks the start is hidden as a whole. */
  #carry({ origin, since }: Start, saved: Start | undefined): Start {
    if (origin === 0) return BEGINNING;
    const { starts } = this.room!;
    const known = [since, origin, ...(saved?.origin === origin ? [saved.since] : [])];
    const found = known.find((time) => starts.has(time)) ?? ++this.#time;
    starts.add(found);
    return { origin, since: found };
  }

  replaceCluster(): void {
    this.room = undefined;
    this.#cluster = newCluster(++this.#time);
  }

  /** The time of the first message that the user's token and current grant show. */
  #since(user: User, isExempt: boolean): number {
    if (!this.room) return Infinity;
    if (this.room.access === "token" || isExempt) return 0;
    return this.room.grants.get(user)?.start.since ?? Infinity;
  }

  #newerClusters(backup: number): Cluster[] {
    const { founded } = this.backups[backup]!.cluster;
    const newer = this.backups.slice(backup + 1).filter(({ cluster }) => cluster.founded === founded);
    return newer.map(({ cluster }) => cluster);
  }

  #remove(removal: Removal): void {
    this.#cluster.removals.push(removal);
    this.#apply(removal);
    // A redaction in a restored room reaches its deleted original only when that is undeleted.
    if (removal.kind !== "erasure") return;
    for (const deleted of this.trash) this.#apply(removal, deleted);
    if ((this.blocks.get(removal.user)?.time ?? Infinity) < removal.time) this.blocks.delete(removal.user);
  }

  /** A removal spares what was written or granted after it. */
  #apply(removal: Removal, room = this.room): void {
    if (!room) return;
    const { log, votes, grants, marks, settings, restrictions } = room;
    switch (removal.kind) {
      case "redaction":
        for (const entry of log) entry.isRemoved ||= entry.message === removal.message || entry.text === removal.message;
        for (const vote of votes) vote.isRemoved ||= vote.text === removal.message;
        break;
      case "erasure":
        for (const entry of [...log, ...votes]) entry.isRemoved ||= entry.author === removal.user && entry.time < removal.time;
        for (const entry of log.filter(({ time }) => time < removal.time)) {
          if (entry.author === removal.user) entry.author = "erased";
          if (entry.mentions === removal.user) entry.mentions = "erased";
        }
        room.uploads = room.uploads.filter(({ user, time }) => user !== removal.user || time > removal.time);
        if ((grants.get(removal.user)?.time ?? Infinity) < removal.time) removeGrant(room, removal.user);
        for (const byUser of [marks, settings, restrictions]) {
          if ((byUser.get(removal.user)?.time ?? Infinity) < removal.time) byUser.delete(removal.user);
        }
        break;
    }
  }

  #recordGrant(user: User, departure?: Departure): void {
    const { created, grants } = this.room!;
    const { start, isManager = false } = grants.get(user) ?? {};
    this.#cluster.revocations.push({ time: ++this.#time, room: created, user, start, isManager, departure });
  }

  #lastChange(user: User, changes: GrantChange[] = this.#cluster.revocations): GrantChange | undefined {
    return changes.findLast((change) => change.room === this.room?.created && change.user === user);
  }
}
