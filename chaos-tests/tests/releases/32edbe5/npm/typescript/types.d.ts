import type { AppAnswer, AppEvent, AppView, AppViewArgs, AppViewValue, TypedApp, TypedRoomName } from "./app.js";
import type { Badges, CreateOptions, Description, Mentions, NotifyOptions, NotifySetting, Seen } from "./conversation/types.js";
import type { RoomkeeperError } from "./errors.js";
import type { MessageFile, NewFile, FileElement, ShowOptions } from "./files/types.js";
import type { GrantedRooms, RoomInfo } from "./inbox/types.js";
import type { RoomSearchOptions, Search, SearchOptions } from "./search/types.js";
import type { RoomWindow, StreamWriter, WindowOptions } from "./window/types.js";
export type Json = null | boolean | number | string | readonly Json[] | {
    readonly [key: string]: Json | undefined;
};
export type Unsubscribe = () => void;
export interface Readable<T> {
    readonly subscribe: (listener: () => void) => Unsubscribe;
    readonly getSnapshot: () => T;
}
export interface ClientOptions {
    readonly url?: string | readonly string[];
    readonly spread?: boolean;
    readonly token?: () => string | Promise<string>;
    readonly user?: string;
    readonly device?: string;
    readonly storage?: Storage;
    readonly profile?: string;
    readonly keepExpired?: boolean;
    readonly connect?: boolean;
    readonly WebSocket?: WebSocketConstructor;
    readonly transports?: readonly Transport[];
    readonly recentRooms?: number;
    readonly log?: (entry: LogEntry) => void;
}
export interface LogEntry {
    readonly level: "debug" | "info" | "warn" | "error";
    readonly message: string;
    readonly room?: string | undefined;
    readonly url?: string | undefined;
    readonly error?: RoomkeeperError | undefined;
}
export type Transport = "websocket" | "sse" | "poll";
export type WebSocketConstructor = new (url: string, protocols: string[]) => {
    close(): void;
};
export interface ConnectionSnapshot {
    readonly status: "connecting" | "online" | "waiting" | "offline" | "signed-out" | "failed" | "closed";
    readonly error?: RoomkeeperError;
    readonly retryAt?: number;
    readonly user?: string;
    readonly node?: number;
    readonly url?: string;
    readonly transport?: Transport;
    readonly clockAheadMs?: number;
}
export type MessageState = "queued" | "sending" | "stored" | "refused" | "uncertain";
export interface Message<T = Json> {
    readonly kind: "message";
    readonly id: string;
    readonly state: MessageState;
    readonly data: T;
    readonly from: string;
    readonly own: boolean;
    readonly time: number;
    readonly offset?: number;
    readonly error?: RoomkeeperError;
    readonly ref?: string;
    readonly unread?: false;
    readonly mentions?: Mentions;
    readonly files?: readonly MessageFile[];
    readonly thread?: true;
    readonly via?: string;
    readonly stream?: "open" | "part" | "end";
    readonly edited?: number;
    readonly change?: UnsentMessage;
    readonly unsaved?: true;
}
export interface SendOptions {
    readonly ref?: string;
    readonly unread?: boolean;
    readonly mentions?: Mentions | undefined;
    readonly thread?: boolean | undefined;
    readonly files?: ArrayLike<NewFile> | null | undefined;
    readonly original?: boolean | undefined;
}
export interface StreamOptions extends SendOptions {
    readonly allowGaps?: boolean;
}
export interface Send<Data, Result> {
    (data: Data, options: SendOptions | undefined): Result;
    (data: Data): Result;
}
export interface Gap {
    readonly kind: "gap";
    readonly id: string;
    readonly first: number;
    readonly last: number;
    readonly reason: "trimmed" | "not-loaded" | "unreadable";
    readonly private?: true;
    readonly redacted?: Pick<Message, "from" | "own" | "time">;
    readonly ref?: string;
    readonly change?: UnsentMessage;
}
export type Action = "publish" | "subscribe" | "history" | "presence" | "create" | "delete" | "manage";
export interface AccessChange {
    readonly kind: "grant" | "revocation" | "erasure";
    readonly id: string;
    readonly offset: number;
    readonly from: string;
    readonly time: number;
    readonly user: string;
    readonly actions: readonly Action[];
}
export interface Grant {
    readonly user: string;
    readonly actions: readonly Action[];
    readonly since: number;
    readonly restrictedUntil?: number;
}
export interface GrantOptions {
    readonly actions?: readonly Action[];
    readonly since?: "now" | "beginning";
    readonly unread?: boolean;
}
export type MessageChange<T = Json> = Pick<Message, "id" | "from" | "time"> & {
    readonly ref: string;
} & ({
    readonly kind: "edit";
    readonly data: T;
} | {
    readonly kind: "redaction";
});
export type ConsumedItem<T = Json> = (Item<T> | MessageChange<T> | AccessChange) & {
    readonly offset: number;
};
export interface ConsumerOptions {
    readonly credit?: number;
    readonly onRestore?: (restore: Pick<Restore, "from">) => void;
}
export interface Consumer<T = Json> extends AsyncIterable<ConsumedItem<T>> {
    readonly commit: (offset?: number) => Promise<void>;
    readonly close: () => void;
}
export type Item<T = Json> = Message<T> | Gap;
export interface Restore {
    readonly from: number;
    readonly lost: readonly string[];
}
export interface RoomSnapshot<T = Json> {
    readonly status: "idle" | "loading" | "live" | "stale" | "deleted" | "failed";
    readonly error?: RoomkeeperError;
    readonly revoked?: true;
    readonly restored?: Restore;
    readonly items: readonly Item<T>[];
    readonly messages: readonly Message<T>[];
    readonly accessChanges?: readonly AccessChange[];
    readonly hasOlder: boolean;
    readonly loadingOlder: boolean;
    readonly unread: number;
    readonly read?: number;
    readonly owner?: number;
}
export interface Member {
    readonly user: string;
    readonly device?: string;
    readonly since: number;
}
export interface PresenceSnapshot {
    readonly members: readonly Member[];
    readonly count: number;
    readonly settled: boolean;
}
export interface Signal<S = Json> {
    readonly from: string;
    readonly data: S;
}
export interface ViewSnapshot<V = Json> {
    readonly status: "idle" | "loading" | "live" | "stale" | "failed";
    readonly value?: V;
    readonly error?: RoomkeeperError;
}
export interface RoomOptions<T> {
    readonly parse?: (data: Json) => T;
    readonly page?: number;
    readonly together?: boolean;
}
export interface Hold {
    readonly ids: readonly string[];
    readonly expires: number;
    readonly confirm: () => Promise<readonly number[]>;
    readonly rollback: () => Promise<void>;
}
export interface Room<T = Json> extends Readable<RoomSnapshot<T>> {
    readonly name: string;
    readonly send: Send<T, string>;
    readonly sendAll: Send<readonly T[], readonly string[]>;
    readonly ask: Send<T, Promise<Json>>;
    readonly stream: (data: T, options?: StreamOptions) => StreamWriter;
    readonly claim: (id: string, data: T, options?: SendOptions) => Promise<boolean>;
    readonly claimStream: (id: string, data: T, options?: StreamOptions) => Promise<StreamWriter | undefined>;
    readonly window: (options?: WindowOptions) => RoomWindow<T>;
    readonly edit: (id: string, data: T) => string;
    readonly redact: (id: string) => string;
    readonly grant: (user: string, options?: GrantOptions) => Promise<void>;
    readonly revoke: (user?: string) => Promise<void>;
    readonly grants: (query?: {
        readonly after?: string;
        readonly limit?: number;
    }) => Promise<{
        readonly grants: readonly Grant[];
        readonly next?: string;
    }>;
    readonly describe: (description: Description) => Promise<void>;
    readonly notify: (setting?: NotifyOptions) => Promise<NotifySetting>;
    readonly restrict: (user: string, until: number) => Promise<void>;
    readonly seen: Readable<Seen>;
    readonly fileUrl: (id: string) => Promise<string>;
    readonly showFile: (id: string, element: FileElement, options?: ShowOptions) => () => void;
    readonly download: (id: string, options?: {
        readonly signal?: AbortSignal | undefined;
    }) => Promise<Blob>;
    readonly search: (q: string, options?: RoomSearchOptions) => Search<T>;
    readonly consume: (name: string, options?: ConsumerOptions) => Consumer<T>;
    readonly loadOlder: () => Promise<void>;
    readonly follow: () => AsyncGenerator<Item<T>, never, void>;
    readonly markRead: () => void;
    readonly markReadUpTo: (offset: number) => void;
    readonly rejoin: () => void;
    readonly presence: Readable<PresenceSnapshot>;
    readonly enter: () => Unsubscribe;
    readonly signal: (data: Json) => Promise<void>;
    readonly onSignal: (listener: (signal: Signal) => void) => Unsubscribe;
    readonly hold: (data: readonly T[], ms: number) => Promise<Hold>;
    readonly watch: <V = Json>(view: string, args?: Json) => Readable<ViewSnapshot<V>>;
}
export interface AppRoom<A extends TypedApp, T = Json> extends Omit<Room<T>, "send" | "sendAll" | "ask" | "watch"> {
    readonly send: Send<AppEvent<A>, string>;
    readonly sendAll: Send<readonly AppEvent<A>[], readonly string[]>;
    readonly ask: <Type extends AppEvent<A>["type"]>(event: AppEvent<A> & {
        readonly type: Type;
    }, options?: SendOptions) => Promise<AppAnswer<A, Type>>;
    readonly watch: <View extends AppView<A>>(view: View, ...args: AppViewArgs<A, View>) => Readable<ViewSnapshot<AppViewValue<A, View>>>;
}
export interface UnsentMessage extends Message {
    readonly room: string;
    readonly action?: "edit" | "redact";
}
export interface OutboxSnapshot {
    readonly messages: readonly UnsentMessage[];
    readonly durable: boolean;
    readonly error?: RoomkeeperError;
}
export interface Outbox extends Readable<OutboxSnapshot> {
    readonly retry: (id: string) => void;
    readonly discard: (id: string) => Promise<boolean>;
    readonly drained: () => Promise<void>;
}
export interface Client {
    readonly connection: Readable<ConnectionSnapshot>;
    readonly outbox: Outbox;
    readonly room: {
        <A extends TypedApp, T = Json>(name: TypedRoomName<A>, options?: RoomOptions<T>): AppRoom<A, T>;
        <T = Json>(name: string, options?: RoomOptions<T>): Room<T>;
    };
    readonly grantedRooms: GrantedRooms;
    readonly createRoom: {
        (name: string, options: CreateOptions & {
            readonly ifMissing: true;
        }): Promise<{
            readonly existed: boolean;
        }>;
        (name: string, options?: CreateOptions): Promise<void>;
    };
    readonly unread: (users?: readonly string[], options?: {
        readonly prefix?: string;
    }) => Promise<Badges>;
    readonly search: (q: string, options?: SearchOptions) => Search;
    readonly rooms: (query?: {
        readonly prefix?: string;
        readonly after?: string;
        readonly limit?: number;
        readonly granted?: boolean;
        readonly last?: boolean;
    }) => Promise<{
        readonly rooms: readonly RoomInfo[];
        readonly next?: string;
    }>;
    readonly deleteRoom: (name: string) => Promise<void>;
    readonly connect: () => void;
    readonly disconnect: () => void;
    readonly setBackground: (isInBackground: boolean) => void;
    readonly close: () => Promise<void>;
    readonly wipe: () => Promise<void>;
    readonly mayKeepLocation: (file: NewFile) => Promise<boolean>;
}
export interface Storage {
    readonly durable: boolean;
    readonly read: (from: string, to: string, limit?: number) => Promise<readonly Entry[]>;
    readonly write: (entries: readonly Entry[]) => Promise<void>;
    readonly close: () => Promise<void>;
    readonly compact?: () => Promise<void>;
    readonly onLoss?: (listener: () => void) => void;
    readonly sharedAs?: string;
}
export type Entry = readonly [key: string, value: unknown];
//# sourceMappingURL=types.d.ts.map