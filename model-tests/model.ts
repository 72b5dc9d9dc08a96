/** Who may read what, and which text may still exist. The model has one room name, and knows no offsets, lives or ids. */
import type { Text } from "./text.js";

export const USERS = ["ann", "bob", "eve"] as const;
export type User = (typeof USERS)[number];
export type Access = "granted" | "token";

/** What a user writes. `message` is the first text of the message that it creates or changes. */
export type Write = { kind: "message" | "edit"; message: Text; text: Text } | { kind: "redaction"; message: Text };

/** A stored message or edit. It stays in the model when it is trimmed or removed. */
export interface Entry {
  text: Text;
  message: Text;
  author: User | "timer";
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

interface Erasure {
  user: User;
  time: number;
}

export interface Backup {
  room: Room | undefined;
  erasures: Erasure[];
}

export interface Device {
  isOnline: boolean;
  /** Whether its token has `manage`. */
  isExempt: boolean;
  /** The room that the application has opened, by its `created`. */
  opened: number | undefined;
  /** What it showed when it was last online. After reporting a deletion it is `detached`: it may follow a later room, but need not. */
  status: "live" | "revoked" | "deleted" | "detached";
  outbox: Write[];
  refused: Write[];
}

function newDevice(): Device {
  return { isOnline: true, isExempt: false, opened: undefined, status: "detached", outbox: [], refused: [] };
}

export class Model {
  room: Room | undefined;
  readonly devices: Record<User, Device> = { ann: newDevice(), bob: newDevice(), eve: newDevice() };
  /** The room that a consumer is reading, by its `created`. */
  consumed: number | undefined;
  /** Oldest first. */
  readonly backups: Backup[] = [];
  #erasures: Erasure[] = [];
  /** A logical clock, which no restore turns back. */
  #time = 0;

  get log(): Entry[] {
    return this.room?.log ?? [];
  }

  entry(text: Text): Entry | undefined {
    return this.log.find((entry) => entry.text === text);
  }

  hasAccess(user: User): boolean {
    return this.#since(user) !== Infinity;
  }

  /** What the user may see, including trimmed entries, which a device may keep. An edit is hidden if its message is. */
  visible(user: User): Entry[] {
    if (this.room?.isExpired) return [];
    return this.log.filter((entry) => !entry.isRemoved && this.entry(entry.message)!.time >= this.#since(user));
  }

  /** What the node must serve. */
  retained(): Entry[] {
    return this.log.filter((entry) => !entry.isRemoved && !entry.isTrimmed);
  }

  /** The content of a message after its edits. */
  latest(message: Text): Text {
    return this.log.findLast((entry) => entry.message === message)!.text;
  }

  create(access: Access): void {
    this.room = { created: ++this.#time, access, log: [], grants: new Map(), timers: [], isExpired: false };
  }

  grant(user: User, since: "now" | "beginning"): void {
    const { grants } = this.room!;
    const time = ++this.#time;
    grants.set(user, { time, since: since === "beginning" ? 0 : (grants.get(user)?.since ?? time) });
  }

  append(author: Entry["author"], text: Text, message: Text = text): void {
    this.room!.log.push({ text, message, author, time: ++this.#time, isTrimmed: false, isRemoved: false });
  }

  redact(message: Text): void {
    for (const entry of this.log) if (entry.message === message) entry.isRemoved = true;
  }

  erase(user: User): void {
    this.#erasures.push({ user, time: ++this.#time });
    this.#applyErasures(this.#erasures);
  }

  backUp(): void {
    this.backups.push(structuredClone({ room: this.room, erasures: this.#erasures }));
  }

  /** Everything after the backup is lost, except the erasures that newer backups record. */
  restoreCluster(backup: number): void {
    this.room = structuredClone(this.backups[backup]!.room);
    this.#erasures = this.#erasuresFrom(backup);
    this.#applyErasures(this.#erasures);
  }

  restoreRoom(backup: number, grants: "current" | "saved"): void {
    this.importRoom(backup, grants);
    this.#applyErasures(this.#erasuresFrom(backup));
  }

  /** Keeps the cluster's erasures and, if the same room still exists, its redactions and grants. */
  importRoom(backup: number, grants: "current" | "saved"): void {
    const replaced = this.room;
    this.room = structuredClone(this.backups[backup]!.room!);
    if (replaced?.created === this.room.created) {
      for (const entry of replaced.log) if (entry.isRemoved) this.redact(entry.message);
      if (grants === "current") this.room.grants = replaced.grants;
    }
    this.#applyErasures(this.#erasures);
  }

  replaceCluster(): void {
    this.room = undefined;
    this.#erasures = [];
  }

  /** Lets each online device learn what became of its room, and send its outbox. This never creates a room. */
  synchronise(): void {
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
      for (const write of device.outbox.splice(0)) {
        if (device.status !== "live" || !this.#store(user, write)) device.refused.push(write);
      }
    }
  }

  /** Returns whether the room accepts the write. It stores a repeated message once. */
  #store(user: User, write: Write): boolean {
    const target = this.entry(write.message);
    switch (write.kind) {
      case "message":
        if (!target) this.append(user, write.text);
        return true;
      case "edit":
        if (!target || target.isTrimmed || !this.visible(user).includes(target)) return false;
        this.append(user, write.text, write.message);
        return true;
      case "redaction":
        if (!target) return false;
        this.redact(write.message);
        return true;
    }
  }

  /** The time of the first message that the user's current token and grant show. */
  #since(user: User): number {
    if (!this.room) return Infinity;
    if (this.room.access === "token" || this.devices[user].isExempt) return 0;
    return this.room.grants.get(user)?.since ?? Infinity;
  }

  #erasuresFrom(backup: number): Erasure[] {
    return this.backups.slice(backup).flatMap(({ erasures }) => erasures);
  }

  /** An erasure spares what a new user of that name has written or been granted since. */
  #applyErasures(erasures: Erasure[]): void {
    for (const { user, time } of erasures) {
      for (const entry of this.log) if (entry.author === user && entry.time < time) entry.isRemoved = true;
      const grant = this.room?.grants.get(user);
      if (grant && grant.time < time) this.room?.grants.delete(user);
    }
  }
}
