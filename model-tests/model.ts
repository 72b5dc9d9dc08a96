/** Who may read what, and which text may still exist. The model has one room name, and knows no offsets, lives or ids. */
import type { Attachment, Body, Mark, Upload } from "./attachments.js";
import { Notifications } from "./notifications.js";
import type { Text } from "./text.js";

export const USERS = ["ann", "bob", "eve"] as const;
export type User = (typeof USERS)[number];
export type Access = "granted" | "token";
export const LEVELS = ["default", "all", "mentions", "none"] as const;

/** An item with a text. */
export interface Content {
  kind: "message" | "reaction" | "edit" | "part";
  text: Text;
  /** The first text of the message or reaction that it creates, changes or continues. */
  message: Text;
  /** The message that it replies or reacts to. */
  ref?: Text;
  stream?: "open" | "part" | "end";
  /** In a part: the item of the stream that its writer sent before it. */
  previous?: Text;
  mentions?: User | "all";
  files?: Attachment[];
  /** Whether it is a reply that stays in its thread. */
  isInThread?: true;
  /** Whether a check refuses it. */
  isMarked?: true;
}

/** What a user writes. A redaction names a message, or one part. */
export type Write = Content | { kind: "redaction"; message: Text };

/** Stored content. It stays in the model when it is trimmed or removed. */
export interface Entry extends Content {
  author: User | "timer" | "operator" | "backend" | "visitor";
  time: number;
  isTrimmed: boolean;
  /** A part whose message was trimmed while the part follows a retained item. It counts as trimmed, but the log may have it for a minute. */
  isLingering: boolean;
  /** Whether it was redacted or erased. */
  isRemoved: boolean;
}

/** A reaction whose data others share. So it is no entry: its text only names it, and is not in that data. */
export interface Vote {
  text: Text;
  author: User;
  ref: Text;
  choice: string;
  time: number;
  isRemoved: boolean;
}

/** A user's notification setting. */
interface Setting {
  level: (typeof LEVELS)[number];
  isMuted: boolean;
}

/** What a grant shows. Both times are 0 if that is everything. */
interface Start {
  /** When `since: "now"` set it. No restore changes this. */
  origin: number;
  /** The time of the first message that it shows in the present log. */
  since: number;
}

const BEGINNING: Start = { origin: 0, since: 0 };

export interface Room {
  /** Identifies the room: a restore or import keeps it, and a successor has another. */
  created: number;
  /** When it was created, or last restored or imported. */
  began: number;
  access: Access;
  log: Entry[];
  votes: Vote[];
  /** Only the restore of a cluster brings these back. */
  uploads: Upload[];
  grants: Map<User, { time: number; start: Start }>;
  /** Whether the operator has a grant, as the creator. */
  hasOperator: boolean;
  title: string | undefined;
  hasReceipts: boolean;
  /** The default setting is not stored. */
  settings: Map<User, Setting & { time: number }>;
  restrictions: Map<User, { time: number }>;
  /** The times at which starts were placed in this log. */
  starts: Set<number>;
  /** The texts of the app's pending timers. */
  timers: Text[];
  /** The text in the app's view. */
  pinned?: Text;
  /** Whether `retain_ms` is set, and every entry is older. */
  isExpired: boolean;
}

type Removal = { kind: "redaction"; message: Text } | { kind: "erasure"; user: User; time: number };

interface GrantChange {
  room: number;
  user: User;
  start: Start | undefined;
}

interface Cluster {
  /** Identifies the cluster and those restored from it. In another cluster, a name may belong to another person. */
  founded: number;
  removals: Removal[];
  /** Each revocation, and each later grant of that user. A revocation has no start. */
  revocations: GrantChange[];
  /** Whether the room that was deleted last had grants. */
  wasGranted: boolean;
  hasCheck: boolean;
}

export interface Backup {
  room: Room | undefined;
  cluster: Cluster;
}

export interface Device {
  isOnline: boolean;
  /** Whether its token has `manage`. */
  isExempt: boolean;
  /** The room that the application has opened, by its `created`. */
  opened: number | undefined;
  /** What it showed when it was last online. After reporting a deletion it is `detached`: it may follow a later room, but need not. */
  status: "live" | "revoked" | "deleted" | "detached";
  /** Whether the last room that it joined may have been open to every token. */
  knowsOpenRoom: boolean;
  outbox: Write[];
  refused: Write[];
}

export function texts(entries: Entry[]): Text[] {
  return entries.map((entry) => entry.text);
}

function newCluster(founded: number): Cluster {
  return { founded, removals: [], revocations: [], wasGranted: false, hasCheck: false };
}

function newDevice(): Device {
  return { isOnline: true, isExempt: false, opened: undefined, status: "detached", knowsOpenRoom: false, outbox: [], refused: [] };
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
  readonly notifications = new Notifications();
  #cluster = newCluster(0);
  /** A logical clock, which no restore turns back. */
  #time = 0;

  get time(): number {
    return this.#time;
  }

  get wasGranted(): boolean {
    return this.#cluster.wasGranted;
  }

  get hasCheck(): boolean {
    return this.#cluster.hasCheck;
  }

  set hasCheck(hasCheck: boolean) {
    this.#cluster.hasCheck = hasCheck;
  }

  get log(): Entry[] {
    return this.room?.log ?? [];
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

  isRestricted(user: User, isExempt = this.devices[user].isExempt): boolean {
    return !isExempt && this.room?.restrictions.has(user) === true;
  }

  wasErased(user: User): boolean {
    return this.#cluster.removals.some((removal) => removal.kind === "erasure" && removal.user === user);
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

  hasEnded(stream: Text): boolean {
    return this.log.some((entry) => entry.message === stream && entry.stream === "end");
  }

  create(access: Access): void {
    const created = ++this.#time;
    this.room = {
      created,
      began: created,
      access,
      log: [],
      votes: [],
      uploads: [],
      grants: new Map(),
      hasOperator: access === "granted",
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
  createPair(title: string): void {
    this.create("granted");
    this.room = { ...this.room!, hasOperator: false, title, hasReceipts: true };
    this.grant("ann", "beginning");
    this.grant("bob", "beginning");
  }

  delete(): void {
    this.#cluster.wasGranted = this.room!.access === "granted";
    this.room = undefined;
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

  grant(user: User, since: "now" | "beginning"): void {
    const { grants, starts } = this.room!;
    const time = ++this.#time;
    const start = since === "beginning" ? BEGINNING : (grants.get(user)?.start ?? { origin: time, since: time });
    grants.set(user, { time, start });
    starts.add(start.since);
    if (this.#lastChange(user)) this.#recordGrant(user);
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

  notify(user: User, setting: Setting): void {
    if (setting.level === "default" && !setting.isMuted) this.room!.settings.delete(user);
    else this.room!.settings.set(user, { ...setting, time: ++this.#time });
  }

  restrict(user: User): void {
    this.room!.restrictions.set(user, { time: ++this.#time });
  }

  redact(message: Text): void {
    this.#remove({ kind: "redaction", message });
  }

  revoke(user: User): void {
    if (!this.room?.grants.delete(user)) return;
    this.room.settings.delete(user);
    this.#recordGrant(user);
  }

  erase(user: User): void {
    this.revokeTokens(user);
    this.revoke(user);
    this.#remove({ kind: "erasure", user, time: ++this.#time });
  }

  backUp(): void {
    this.backups.push(structuredClone({ room: this.room, cluster: this.#cluster }));
  }

  /** Everything after the backup is lost, except the erasures that newer backups record. */
  restoreCluster(backup: number): void {
    const saved = structuredClone(this.backups[backup]!);
    this.room = saved.room && { ...saved.room, began: ++this.#time };
    this.#cluster = saved.cluster;
    for (const erasure of this.#erasuresInPlace(backup)) this.#remove(erasure);
  }

  restoreRoom(backup: number, grants: "current" | "saved"): void {
    this.importRoom(backup, grants, this.#erasuresInPlace(backup));
  }

  /** Takes back no removal that is known, except revocations if the saved grants are chosen. */
  importRoom(backup: number, grants: "current" | "saved", erasures: Removal[] = []): void {
    const room = structuredClone(this.backups[backup]!.room!);
    const original = this.room?.created === room.created ? this.room : undefined;
    this.room = room;
    room.began = ++this.#time;
    room.uploads = [];
    for (const removal of [...this.#cluster.removals, ...erasures]) this.#apply(removal);
    for (const { text, isRemoved } of [...(original?.log ?? []), ...(original?.votes ?? [])]) {
      if (isRemoved) this.#apply({ kind: "redaction", message: text });
    }
    if (grants === "current") this.#keepRevocations(room, original);
    for (const user of room.grants.keys()) {
      const change = this.#lastChange(user);
      if (change && !change.start) this.#recordGrant(user);
    }
  }

  #keepRevocations(room: Room, original: Room | undefined): void {
    if (original) {
      for (const [user, grant] of original.grants) grant.start = this.#carry(grant.start, room.grants.get(user)?.start);
      room.grants = original.grants;
      return;
    }
    for (const [user, grant] of room.grants) {
      const change = this.#lastChange(user);
      if (!change) continue;
      const start = change.start && this.#carry(change.start, grant.start);
      if (!start) room.grants.delete(user);
      else if (start.since >= grant.start.since) grant.start = start;
    }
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

  /** Lets each online device learn what became of its room, and send its outbox. Calls `observe` in each state on the way. */
  synchronise(observe: () => void): void {
    for (const [user, { room }] of this.followers) {
      if (room !== this.room?.created || !this.hasAccess(user, false)) this.followers.delete(user);
    }
    observe();
    if (this.consumed !== this.room?.created) this.consumed = undefined;
    for (const user of USERS) {
      const device = this.devices[user];
      if (!device.isOnline) continue;
      if (this.room && this.room.created === device.opened) {
        device.status = this.hasAccess(user) ? "live" : "revoked";
      } else {
        device.status = device.status === "live" ? "deleted" : "detached";
        device.opened = undefined;
      }
      if (this.room?.access === "token") device.knowsOpenRoom = true;
      else if (device.status === "live") device.knowsOpenRoom = false;
      for (const write of device.outbox.splice(0)) {
        if (device.status !== "live" || !this.#store(user, write)) device.refused.push(write);
        observe();
      }
    }
  }

  /** Returns whether the room accepts the write. It stores a repeated message once. */
  #store(user: User, write: Write): boolean {
    const target = this.entry(write.message);
    const isNewContent = write.kind !== "redaction" && !this.entry(write.text);
    if (isNewContent && (this.isRestricted(user) || (write.isMarked && this.hasCheck))) return false;
    switch (write.kind) {
      case "message":
      case "reaction":
        if (!target) this.append(user, write.text, write);
        return true;
      case "part":
        if (!target || !this.retained().includes(target)) return false;
        // A restore has lost a part, and the stream must not continue after that hole.
        if (!this.entry(write.previous!)) return false;
        this.append(user, write.text, write);
        return true;
      case "edit":
        if (!target || target.isTrimmed || !this.visible(user).includes(target)) return false;
        this.append(user, write.text, write);
        return true;
      case "redaction":
        if (!target) return false;
        this.redact(write.message);
        return true;
    }
  }

  /** The time of the first message that the user's token and current grant show. */
  #since(user: User, isExempt: boolean): number {
    if (!this.room) return Infinity;
    if (this.room.access === "token" || isExempt) return 0;
    return this.room.grants.get(user)?.start.since ?? Infinity;
  }

  #erasuresInPlace(backup: number): Removal[] {
    const { founded } = this.backups[backup]!.cluster;
    const newer = this.backups.slice(backup + 1).filter(({ cluster }) => cluster.founded === founded);
    return newer.flatMap(({ cluster }) => cluster.removals).filter(({ kind }) => kind === "erasure");
  }

  #remove(removal: Removal): void {
    this.#cluster.removals.push(removal);
    this.#apply(removal);
  }

  /** A removal spares what was written or granted after it. */
  #apply(removal: Removal): void {
    if (!this.room) return;
    const { log, votes, grants, settings, restrictions } = this.room;
    switch (removal.kind) {
      case "redaction":
        for (const entry of log) entry.isRemoved ||= entry.message === removal.message || entry.text === removal.message;
        for (const vote of votes) vote.isRemoved ||= vote.text === removal.message;
        break;
      case "erasure":
        for (const entry of [...log, ...votes]) entry.isRemoved ||= entry.author === removal.user && entry.time < removal.time;
        this.room.uploads = this.room.uploads.filter(({ user, time }) => user !== removal.user || time > removal.time);
        for (const byUser of [grants, settings, restrictions]) {
          if ((byUser.get(removal.user)?.time ?? Infinity) < removal.time) byUser.delete(removal.user);
        }
        break;
    }
  }

  #recordGrant(user: User): void {
    const { created, grants } = this.room!;
    this.#cluster.revocations.push({ room: created, user, start: grants.get(user)?.start });
  }

  #lastChange(user: User): GrantChange | undefined {
    return this.#cluster.revocations.findLast((change) => change.room === this.room?.created && change.user === user);
  }
}
