/** A room, as handlers see it. */
export interface Room {
  /** The room's whole name, for example `user:ann`. */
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
  /** The id of the message that the event replies to, edits or redacts. That of a reply is not checked. */
  readonly ref?: string | undefined;
  /** Whom the event mentions, if anybody. The handler sees this even if the app keeps its inputs private. */
  readonly mentions?: { readonly users: readonly string[]; readonly all: boolean } | undefined;
  /** The descriptions of the event's files, if it has any. A handler cannot read their bytes. */
  readonly files?: readonly MessageFile[] | undefined;
  /** Whether the sender is a client with `manage` for this room, in its token or its grant. */
  readonly canManage?: boolean;
}

/** A file of an event. Only `id` and `size` are checked; the rest is what the sender says. */
export interface MessageFile {
  readonly id: string;
  readonly name: string;
  /** A media type, such as `image/jpeg`. */
  readonly type: string;
  /** In bytes. */
  readonly size: number;
  /** Of a picture, in pixels. */
  readonly width?: number;
  readonly height?: number;
  /** The id of a small version of the picture. */
  readonly thumbnail?: string;
}

/** The stored message that an edit or redaction names. */
export interface Target {
  readonly id: string;
  /** The user who published it; if a room told or sent it, that room's name. */
  readonly from: string;
  readonly via: "client" | "room" | "timer";
  /** Its first content, without edits. Undefined if the app keeps its inputs private. */
  readonly data: any;
}

/** What a grant can allow. */
export type Action = "publish" | "subscribe" | "history" | "create" | "delete" | "presence" | "manage";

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

export interface Definition<On = Record<string, Handler>, Views = Record<string, View>> {
  /** Events that clients may publish. What a handler returns is the answer, for the sender alone. */
  on?: On & Record<string, Handler>;
  /** Events that rooms tell, this one included. Clients cannot publish them. `erased({ user })` hears of an erased user. */
  told?: Record<string, Handler>;
  /** What devices may watch. */
  views?: Views & Record<string, View>;
  /**
   * Accepts or refuses an edit, whose new content is `data`. Without this handler, edits are refused.
   *
   * Nothing else checks who wrote the target, or what `data` contains.
   */
  edit?: (edit: { readonly target: Target; readonly data: any }, context: Context) => unknown;
  /** Accepts or refuses a redaction, once for each message. Without this handler, redactions are refused. Nothing else checks who asks. */
  redact?: (redaction: { readonly target: Target }, context: Context) => unknown;
  /** `granted`: users of new rooms need a grant as well as a token, and a room's creator has all actions. Default: `token`. */
  access?: "token" | "granted";
  /** Whether `told.joined({ user })` and `told.left({ user })` run as users come and go. They come from `~cluster:presence`. Default: `false`. */
  arrivals?: boolean;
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
export interface App<On = Record<string, Handler>, Views = Record<string, View>> {
  readonly [brand]: true;
  /** For `@roomkeeper/client`, which types a room by it. It exists only as a type. */
  readonly "~types"?: {
    readonly event: { [Type in keyof On & string]: { readonly type: Type } & Input<On[Type], Fields> }[keyof On & string];
    readonly answers: { [Type in keyof On & string]: Output<On[Type]> };
    readonly views: { [Name in keyof Views & string]: { readonly args: Input<Views[Name], unknown>; readonly value: Output<Views[Name]> } };
  };
}

type Fields = { readonly [field: string]: any };

/** The type of a function's first parameter, or `Otherwise` if it has no annotation. */
type Input<Code, Otherwise> = Code extends (input: infer Type, ...rest: any[]) => unknown ? (unknown extends Type ? Otherwise : Type) : never;

/** What a client receives of a function's result: nothing arrives as `null`. */
type Output<Code> = Code extends (...all: any[]) => infer Type ? (0 extends 1 & Type ? any : Type extends void ? null : Type) : never;

type TypesOf<Of extends App<any, any>> = NonNullable<Of["~types"]>;

/** The events that clients may publish to an app: `EventOf<typeof poll>`. Annotate a handler's event to type its fields. */
export type EventOf<Of extends App<any, any>> = TypesOf<Of>["event"];

/** The answer to the events of one type: `AnswerOf<typeof poll, "vote">`. */
export type AnswerOf<Of extends App<any, any>, Type extends keyof TypesOf<Of>["answers"]> = TypesOf<Of>["answers"][Type];

/** An app's views by name, each as `{ args, value }`. */
export type ViewsOf<Of extends App<any, any>> = TypesOf<Of>["views"];

/** Defines an app: `export default app({ … })`. The file `clock.ts` serves the rooms `clock:…`. */
export function app<On = Record<never, Handler>, Views = Record<never, View>>(definition: Definition<On, Views>): App<On, Views>;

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

/** Why a call did not succeed. */
export type CallError = "status" | "unreachable" | "too_large" | "not_configured" | "too_many_calls" | "timeout" | "interrupted" | "cancelled";

/** Why a model stopped. Only `stop` and `tool_calls` end a whole answer. Other reasons are the provider's word in lower case. */
export type FinishReason = "stop" | "tool_calls" | "length" | "content_filter" | "refusal" | "error" | (string & {});

/** A model's request to run a tool. */
export interface ToolCall {
  /** The provider's id, or else a generated one. */
  readonly id: string;
  readonly name: string;
  /** JSON text as the model wrote it, so it may be invalid. */
  readonly arguments: string;
  /** Gemini's `thoughtSignature`, which the next request must repeat. */
  readonly signature?: string;
}

/** The tokens of an answer. Input includes cached tokens, and output includes reasoning. */
export interface Usage {
  readonly inputTokens: number;
  readonly outputTokens: number;
}

/** The event that ends a call. It comes from `~cluster:calls`. With `stream`, its handler's `ref` is the id of the answer's message. */
export interface CallResult<CallContext = any, Body = any> {
  /** The call's `reply`. */
  readonly type: string;
  /** The call's id. */
  readonly call: string;
  readonly context: CallContext;
  /** Whether a whole response with a status of 2xx arrived. A streamed answer that the model did not finish is not whole. */
  readonly ok: boolean;
  /** The HTTP status, if a response began. */
  readonly status?: number;
  /** The response's JSON, or else its text. A stream has none. */
  readonly body?: Body;
  /** With `stream`: the text of all deltas, also after a failure. */
  readonly text?: string;
  /** With `stream`: why the model stopped, if the service said so. */
  readonly finishReason?: FinishReason;
  /** With `stream: "events"`: set if a format that nodes do not know ended with `[DONE]`. */
  readonly done?: true;
  /** With `stream`: the tools that the model asks for. Only a whole answer has them. */
  readonly toolCalls?: readonly ToolCall[];
  /** With `stream`, if the service counted. */
  readonly usage?: Usage;
  /** With `stream: true`: up to 8 kinds of content that were not stored, such as `reasoning`. `stream: "events"` stores them. */
  readonly skipped?: readonly string[];
  readonly error?: CallError;
  /** The call's place in a chain of calls that results began, from 1. */
  readonly depth: number;
}

/** A message with the next part of a streamed answer. The first one of each call has no text. */
export interface Delta {
  readonly type: "delta";
  readonly call: string;
  readonly text: string;
  /** With `stream: "events"`: each event's JSON, or else its text. One with a name other than its `type` is `{ event, data }`. */
  readonly events?: readonly unknown[];
}

export interface CallOptions {
  /** The handler of `told` that receives the `CallResult`. */
  reply: string;
  /** A JSON value that returns with the result. */
  context?: unknown;
  /** Publishes a streamed response as one message that grows by `Delta`s, without running a handler. `events` also stores its raw events. */
  stream?: boolean | "events" | undefined;
  /** With `stream`: the id of the message that the answer replies to. */
  ref?: string | undefined;
}

/**
 * Posts `request` as JSON to a service that the operator has added, once the event is stored. Returns the call's id, which is also its
 * `Idempotency-Key`.
 *
 * The service may receive the request more than once. The result arrives once, also if nodes fail.
 */
export function call(service: string, request: unknown, options: CallOptions): string;

/** Ends a call of this room early: its result has the error `cancelled`. Does nothing if the call has ended. */
export function cancel(id: string): void;

/** Publishes a message of the room's own, right behind the event. */
export function send(data: unknown): void;

/**
 * Sets a user's actions in this room, together with the event. Throws in a room without grants.
 *
 * `actions` defaults to `publish`, `subscribe`, `history` and `presence`. `since: "now"` hides earlier messages from a new member, and
 * `"beginning"` shows them to a member who joined that way. One publish may call `grant` and `revoke` 1,000 times.
 */
export function grant(user: string, actions?: readonly Action[], options?: { since?: "now" | "beginning" | undefined }): void;

/** Removes a user's grant, if there is one, together with the event. Throws in a room without grants. */
export function revoke(user: string): void;

/** What `rooms()` throws where a node answers `invalid`. */
export class Refused extends Error {}

/** The client in a test. */
export interface Caller {
  /** Its user. Default: `ann`. */
  from?: string;
  /** Whether its token has `manage`, so that it needs no grant. */
  manage?: boolean;
}

/** A call that waits for a test to answer it. */
export interface OpenCall {
  readonly id: string;
  readonly room: string;
  readonly service: string;
  readonly request: any;
  /** The message that a streamed answer replies to. */
  readonly ref?: string | undefined;
  /** The id of a streamed answer's message, as `redact` takes it. */
  readonly messageId?: string | undefined;
  /** Streams a part of the answer: `sent(room)` gains a delta. Needs `stream`, and `stream: "events"` for `events`. */
  delta(text: string, events?: readonly unknown[]): void;
  /** Ends a streamed answer as a model does. The default reason is `stop`, or `tool_calls` if there are any. */
  finish(details?: Pick<CallResult, "finishReason" | "toolCalls" | "usage">): void;
  /** Ends the call with a response. The default status is 200. */
  answer(body?: unknown, status?: number): void;
  /** Ends the call without a whole response. */
  fail(error: Exclude<CallError, "status">): void;
}

type Publisher = Caller & { id?: string; ref?: string; mentions?: { users?: readonly string[]; all?: boolean }; files?: readonly MessageFile[] };

/** Rooms in memory, for tests. A room's first client creates it. Without a grant, calls throw an error that begins with "no grant". */
export interface Rooms {
  /**
   * Publishes an event, or several of which all are accepted or none. Returns the answer, or all answers. What apps tell each
   * other without a delay has arrived when it returns.
   */
  publish(room: string, event: Event, options?: Publisher): unknown;
  publish(room: string, events: readonly Event[], options?: Publisher): unknown[];
  /** Edits the message that was published with this `id`. Returns the answer. */
  edit(room: string, id: string, data: unknown, options?: Caller): unknown;
  /** Redacts the message that was published with this `id`. Returns the answer. */
  redact(room: string, id: string, options?: Caller): unknown;
  /** What a device that watches this view sees. */
  view(room: string, view: string, args?: unknown, options?: Caller): any;
  /** Sets a user's actions, as a backend does. */
  grant(room: string, user: string, actions?: readonly Action[]): void;
  /** Removes a user's grant, as a backend does. */
  revoke(room: string, user: string): void;
  /** The room's grants, by user. */
  grants(room: string): Record<string, readonly Action[]>;
  /** Erases a user in all rooms: revokes their grants, redacts their messages, and runs `told.erased`. */
  erase(user: string): void;
  /** Lets time pass; what is due by then arrives. */
  advance(ms: number): void;
  /** Ends a session. */
  end(room: string, why: "idle" | "lifetime" | "closed"): void;
  /** A user joins the room: `told.joined` runs, if the app has `arrivals`. Default: `ann`. */
  join(room: string, user?: string): void;
  /** A user has left the room, and the grace time is over. */
  leave(room: string, user?: string): void;
  /** The calls that have no result yet, oldest first. */
  calls(): OpenCall[];
  /** What the room's app sent, and the deltas of its calls. */
  sent(room: string): unknown[];
  /** Events that apps told and that were refused. */
  readonly lost: readonly { from: string; room: string; event: Event; reason: string }[];
}

/** Makes rooms in memory: `rooms({ clock, user })` serves `clock:…` and `user:…`. */
export function rooms(apps: Record<string, App>, options?: { now?: number }): Rooms;
