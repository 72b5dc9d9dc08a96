/** What the model remembers. */
import type { Attachment, Upload } from "./attachments.js";
import type { Text } from "./text.js";

export const USERS = ["ann", "bob", "eve"] as const;
export type User = (typeof USERS)[number];
export type Actor = User | "operator";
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
  /** An erasure replaces its user with an alias, here and in `author`. */
  mentions?: User | "all" | "erased";
  files?: Attachment[];
  /** Whether it is a reply that stays in its thread. */
  isInThread?: true;
  /** Whether a check refuses it. */
  isMarked?: true;
}

/** What a user writes. A redaction names a message, or one part. */
export type Write = Content | { kind: "redaction"; message: Text };

/** What the room's owner and the writer's clock have decided about an item. The model takes it from the log. */
export interface Stamp {
  offset: number;
  storedMs: number;
  writtenMs: number | undefined;
}

/** Stored content. It stays in the model when it is trimmed or removed. */
export interface Entry extends Content {
  author: User | "timer" | "operator" | "backend" | "visitor" | "erased";
  time: number;
  /** Missing until the checks of its step have read the log. */
  stamp?: Stamp;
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
export interface Setting {
  level: (typeof LEVELS)[number];
  mutedUntil: number | undefined;
}

/** The room, or the thread of this message. */
export type Place = "room" | Text;

/** A user's read marks. */
export interface Marks {
  /** When they last changed. */
  time: number;
  cursors: Map<Place, number>;
  /** When the user last got a grant with nothing unread. */
  start: number;
}

export interface GrantOptions {
  since?: "now" | "beginning";
  isManager?: boolean;
  startsRead?: boolean;
  /** The user in whose name a backend grants. */
  by?: User;
}

interface Creator {
  name: Actor;
  /** Whether the room cannot tell that a backend created it. */
  isSuspect: boolean;
  /** Whether an import without an original has forgotten the creator's token. */
  isImported: boolean;
}

/** What a grant shows. Both times are 0 if that is everything. */
export interface Start {
  /** When `since: "now"` set it. No restore changes this. */
  origin: number;
  /** The time of the first message that it shows in the present log. */
  since: number;
}

export const BEGINNING: Start = { origin: 0, since: 0 };

/** By their `began`, the lives that a log continues, each with the last offset in common. It includes its own life. */
export type Lineage = Map<number, number>;

export interface Room {
  /** Identifies the room: a restore or import keeps it, and a successor has another. */
  created: number;
  /** When it was created, or last restored or imported. */
  began: number;
  lineage: Lineage;
  access: Access;
  log: Entry[];
  votes: Vote[];
  /** Only the restore of a cluster brings these back. */
  uploads: Upload[];
  grants: Map<User, { time: number; start: Start; isManager: boolean }>;
  marks: Map<User, Marks>;
  creator: Creator;
  /** Whether the operator has a grant, as the creator. */
  hasOperator: boolean;
  /** Whether `direct` has created it. */
  isDirect: boolean;
  title: string | undefined;
  hasReceipts: boolean;
  settings: Map<User, Setting & { time: number }>;
  restrictions: Map<User, { time: number; until: number }>;
  /** The times at which starts were placed in this log. */
  starts: Set<number>;
  /** The texts of the app's pending timers. */
  timers: Text[];
  /** The text in the app's view. */
  pinned?: Text;
  /** Whether `retain_ms` is set, and every entry is older. */
  isExpired: boolean;
}

export type Removal = { kind: "redaction"; message: Text } | { kind: "erasure"; user: User; time: number };

/** Why a grant has ended. An erased user counts as having left. */
export type Departure = "left" | "removed";

export interface GrantChange {
  time: number;
  room: number;
  user: User;
  start: Start | undefined;
  isManager: boolean;
  departure?: Departure | undefined;
}

export interface Cluster {
  /** Identifies the cluster and those restored from it. In another cluster, a name may belong to another person. */
  founded: number;
  removals: Removal[];
  /** Each revocation or demotion, and each later grant of that user. A revocation has no start. */
  revocations: GrantChange[];
  /** The creator of the room that was deleted last, if that room had grants. */
  formerCreator: Actor | undefined;
  /** Each user's list, oldest first, and when it last changed. */
  blocks: Map<User, { time: number; users: User[] }>;
  /** When each user's earlier tokens were last revoked. */
  signOuts: Map<User, number>;
  hasCheck: boolean;
  keepsDeleted: boolean;
  /** The deleted rooms that it keeps, oldest first. */
  trash: Room[];
}

export interface Backup {
  room: Room | undefined;
  cluster: Cluster;
}

/** A device that a backend sends pushes to. */
export interface Registration {
  time: number;
  wallMs: number;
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
  /** The read mark that it saw last, and in which log. */
  position?: { offset: number; lineage: Lineage } | undefined;
  outbox: Write[];
  refused: Write[];
}
