/** A room, as handlers see it. */
export interface Room {
  /** Its whole name, for example `user:ann`. */
  readonly name: string;
  /** What stands before the first colon: `user`. */
  readonly kind: string;
  /** What stands behind it: `ann`. */
  readonly key: string;
}

/** An event: what is published to a room, told by another one, or due at a time. Its `type` chooses the handler. */
export interface Event {
  readonly type: string;
  readonly [field: string]: unknown;
}

/** What a handler knows beside the event. */
export interface Context {
  /** The event's id. A retry has the same. */
  readonly id: string;
  /** The user who published the event; if a room told it, that room's name. */
  readonly from: string;
  /** How the event came: published by a client, told by another room, or told by this room to itself. */
  readonly via: "client" | "room" | "timer";
  /** When the event is run, in milliseconds since 1970. The only clock: `Date.now()` says the same. */
  readonly now: number;
  readonly room: Room;
}

/**
 * Runs when an event of its name arrives. Synchronous, and without effects but those of this library: it may run again, and one run counts.
 *
 * What it writes, sends and tells happens together with the event, or not at all.
 */
export type Handler = (event: any, context: Context) => unknown;

/** Derives what devices watch from the rows. Runs again when a row changes that it read. */
export type View = (args: any, viewer: { readonly from: string; readonly room: Room }) => unknown;

/** A node that can own a session. */
export interface SessionNode {
  readonly node: number;
  /** The node that was asked. */
  readonly here: boolean;
  readonly zone: string | null;
  /** What it has to do, on average over the last seconds, if it is known. */
  readonly load: { readonly messages_per_s: number; readonly deliveries_per_s: number; readonly subscribers: number } | null;
}

/** Chooses the node for a session from its first event. Returns its number; if there is no such node the session is `local`. */
export type Place = (event: any, nodes: readonly SessionNode[]) => number | undefined;

export interface Definition {
  /** Events that clients may publish. What a handler returns is the answer, for the sender alone. */
  on?: Record<string, Handler>;
  /** Events that rooms tell, this one included. Clients cannot publish them. */
  told?: Record<string, Handler>;
  /** What devices may watch. */
  views?: Record<string, View>;
  /**
   * `private`: events are stored without their data, also those that rooms tell and timers, and those that this app tells rooms of other
   * apps. What it `send`s, or tells a plain room, stays readable. Default: `public`, like any message of the room.
   */
  inputs?: "public" | "private";
  /**
   * Each room is a session of one user, which ends and is deleted. Anybody may begin one, without a token.
   *
   * An app ends a session itself by `tell(room, { type: "end" })`.
   */
  session?: {
    /** Ends when its client published nothing for this long, for example `20m`. Default: `30m`. */
    idle?: string;
    /** Ends so long after it began, for example `8h`. Default: `1d`. */
    lifetime?: string;
    /** Which node owns a new one. `local`, the default: the node that was asked. */
    place?: "local" | "round_robin" | "least_loaded" | Place;
  };
  /** Runs once at the end of a session, before it is deleted. If it fails, the session is deleted all the same. */
  ended?: (why: "idle" | "lifetime" | "closed", context: Context) => void;
  /** Changes a room's rows before its first event under each new version of the app; `from` is the version before. Added fields need none. */
  upgrade?: (from: number) => void;
}

declare const brand: unique symbol;

/** An app, the default export of its file. */
export interface App {
  readonly [brand]: true;
}

/** Defines an app: `export default app({ … })`. The file `clock.ts` serves the rooms `clock:…`. */
export function app(definition: Definition): App;

/** Refuses the event, and with it the whole publish. The sender reads the reason. */
export function refuse(reason: string): never;

/** Rows of the room: kept, replicated and sorted by key. JSON values of at most 64 KiB. */
export interface Table<Row> {
  get(key: string): Row | undefined;
  set(key: string, row: Row): void;
  delete(key: string): void;
  /**
   * Rows with their keys, sorted by key: those between `after` and `before`, both excluded.
   *
   * At most 1,000: `limit` takes the first ones, `last` the last ones. Without either, more than 1,000 rows are an error.
   */
  list(range?: {
    after?: string | undefined;
    before?: string | undefined;
    limit?: number | undefined;
    last?: number | undefined;
  }): [key: string, row: Row][];
}

/** One value of the room: kept and replicated like the rows of a table. */
export interface Value<Type> {
  get(): Type | undefined;
  set(value: Type): void;
  clear(): void;
}

export function table<Row>(name: string): Table<Row>;
export function value<Type>(name: string): Value<Type>;

/**
 * Sends an event to another room, or to this one later. It arrives once, also if nodes fail, and runs a handler of `told`.
 *
 * If that refuses it, the event is dropped and logged. If it throws, the event waits up to an hour for a version that does not.
 *
 * `after_ms` is rounded up to whole milliseconds; a negative one means at once.
 *
 * At most 1,000 an event: for more, tell this room to go on.
 */
export function tell(room: Room | string, event: Event, after_ms?: number): void;

/** Publishes a message of the room's own, right behind the event. */
export function send(data: unknown): void;

/** What `rooms()` throws where a node answers `invalid`. */
export class Refused extends Error {}

/** Rooms in memory, for tests. */
export interface Rooms {
  /**
   * Publishes an event, or several of which all are accepted or none. Returns the answer, or all answers. What apps tell each
   * other without a delay has arrived when it returns.
   */
  publish(room: string, event: Event, options?: { from?: string; id?: string }): unknown;
  publish(room: string, events: readonly Event[], options?: { from?: string; id?: string }): unknown[];
  /** What a device that watches this view sees. */
  view(room: string, view: string, args?: unknown, options?: { from?: string }): any;
  /** Lets time pass; what is due by then arrives. */
  advance(ms: number): void;
  /** Ends a session. */
  end(room: string, why: "idle" | "lifetime" | "closed"): void;
  /** What the room's app sent. */
  sent(room: string): unknown[];
  /** Events that apps told and that were refused. */
  readonly lost: readonly { from: string; room: string; event: Event; reason: string }[];
}

/** Makes rooms in memory: `rooms({ clock, user })` serves `clock:…` and `user:…`. */
export function rooms(apps: Record<string, App>, options?: { now?: number }): Rooms;
