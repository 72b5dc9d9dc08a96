/** Who may read what, and which text may still exist. The model has one room name, and knows no offsets, lives or ids. */
import type { Text } from "./text.js";

export const USERS = ["ann", "bob", "eve"] as const;
export type User = (typeof USERS)[number];
export type Access = "granted" | "token";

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
}

/** What a user writes. A redaction names a message, or one part. */
export type Write = Content | { kind: "redaction"; message: Text };

/** Stored content. It stays in the model when it is trimmed or removed. */
export interface Entry extends Content {
  author: User | "timer" | "operator" | "backend" | "visitor";
  time: number;
  isTrimmed: boolean;
  /** Whether it was redacted or erased. */
  isRemoved: boolean;
}

export interface Room {
  /** Identifies the room: a restore or import keeps it, and a successor has another. */
  created: number;
  access: Access;
  log: Entry[];
  grants: Map<User, { time: number; since: number }>;
  /** The texts of the app's pending timers. */
  timers: Text[];
  /** The text in the app's view. */
  pinned?: Text;
  /** Whether `retain_ms` is set, and every entry is older. */
  isExpired: boolean;
}

type Removal = { kind: "redaction"; message: Text } | { kind: "erasure"; user: User; time: number };

interface Cluster {
  /** Identifies the cluster and those restored from it. In another cluster, a name may belong to another person. */
  founded: number;
  removals: Removal[];
  /** Each revocation, and each later grant of that user. `since` is infinite in a revocation. */
  revocations: { room: number; user: User; since: number }[];
  /** Whether the room that was deleted last had grants. */
  wasGranted: boolean;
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
  return { founded, removals: [], revocations: [], wasGranted: false };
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
  #cluster = newCluster(0);
  /** A logical clock, which no restore turns back. */
  #time = 0;

  get time(): number {
    return this.#time;
  }

  get wasGranted(): boolean {
    return this.#cluster.wasGranted;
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

  /** What the node must serve. */
  retained(): Entry[] {
    return this.log.filter((entry) => !entry.isRemoved && !entry.isTrimmed);
  }

  /** The content of a message after its edits. */
  latest(message: Text): Text {
    return this.log.findLast((entry) => entry.message === message && entry.kind !== "part")!.text;
  }

  hasEnded(stream: Text): boolean {
    return this.log.some((entry) => entry.message === stream && entry.stream === "end");
  }

  create(access: Access): void {
    this.room = { created: ++this.#time, access, log: [], grants: new Map(), timers: [], isExpired: false };
  }

  delete(): void {
    this.#cluster.wasGranted = this.room!.access === "granted";
    this.room = undefined;
  }

  /** Without an entry, trims them all. */
  trimBefore(first: Entry | undefined): void {
    for (const entry of this.log) entry.isTrimmed ||= entry.time < (first?.time ?? Infinity);
  }

  follow(user: User): void {
    this.followers.set(user, { room: this.room!.created, checked: 0 });
  }

  grant(user: User, since: "now" | "beginning"): void {
    const { grants } = this.room!;
    const time = ++this.#time;
    grants.set(user, { time, since: since === "beginning" ? 0 : (grants.get(user)?.since ?? time) });
    if (this.#sinceAfterRevocation(user) !== undefined) this.#recordGrant(user);
  }

  append(author: Entry["author"], text: Text, content: Content = { kind: "message", text, message: text }): void {
    this.room!.log.push({ ...content, author, time: ++this.#time, isTrimmed: false, isRemoved: false });
  }

  redact(message: Text): void {
    this.#remove({ kind: "redaction", message });
  }

  revoke(user: User): void {
    if (this.room?.grants.delete(user)) this.#recordGrant(user);
  }

  erase(user: User): void {
    this.followers.delete(user);
    this.revoke(user);
    this.#remove({ kind: "erasure", user, time: ++this.#time });
  }

  backUp(): void {
    this.backups.push(structuredClone({ room: this.room, cluster: this.#cluster }));
  }

  /** Everything after the backup is lost, except the erasures that newer backups record. */
  restoreCluster(backup: number): void {
    const saved = structuredClone(this.backups[backup]!);
    this.room = saved.room;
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
    for (const removal of [...this.#cluster.removals, ...erasures]) this.#apply(removal);
    for (const entry of original?.log ?? []) if (entry.isRemoved) this.#apply({ kind: "redaction", message: entry.text });
    if (grants === "current") this.#keepRevocations(room, original);
    for (const user of room.grants.keys()) if (this.#sinceAfterRevocation(user) === Infinity) this.#recordGrant(user);
  }

  #keepRevocations(room: Room, original: Room | undefined): void {
    if (original) {
      // A grant keeps its start. If it hides any history, it shows no more of the backup than the backup's grant did.
      const end = (room.log.at(-1)?.time ?? 0) + 1;
      for (const [user, grant] of original.grants) {
        if (grant.since > 0) grant.since = Math.max(grant.since, room.grants.get(user)?.since ?? end);
      }
      room.grants = original.grants;
    } else {
      for (const [user, grant] of room.grants) {
        grant.since = Math.max(grant.since, this.#sinceAfterRevocation(user) ?? 0);
        if (grant.since === Infinity) room.grants.delete(user);
      }
    }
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
    return this.room.grants.get(user)?.since ?? Infinity;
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
    switch (removal.kind) {
      case "redaction":
        for (const entry of this.log) entry.isRemoved ||= entry.message === removal.message || entry.text === removal.message;
        break;
      case "erasure":
        for (const entry of this.log) entry.isRemoved ||= entry.author === removal.user && entry.time < removal.time;
        if ((this.room?.grants.get(removal.user)?.time ?? Infinity) < removal.time) this.room?.grants.delete(removal.user);
        break;
    }
  }

  #recordGrant(user: User): void {
    const { created, grants } = this.room!;
    this.#cluster.revocations.push({ room: created, user, since: grants.get(user)?.since ?? Infinity });
  }

  #sinceAfterRevocation(user: User): number | undefined {
    return this.#cluster.revocations.findLast((change) => change.room === this.room?.created && change.user === user)?.since;
  }
}
