import type { RoomkeeperError } from "./errors.js";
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
    readonly token?: () => string | Promise<string>;
    readonly user?: string;
    readonly device?: string;
    readonly storage?: Storage;
    readonly profile?: string;
    readonly connect?: boolean;
    readonly WebSocket?: WebSocketConstructor;
}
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
}
export interface Gap {
    readonly kind: "gap";
    readonly id: string;
    readonly first: number;
    readonly last: number;
    readonly reason: "trimmed" | "not-loaded" | "unreadable";
}
export type Item<T = Json> = Message<T> | Gap;
export interface RoomSnapshot<T = Json> {
    readonly status: "idle" | "loading" | "live" | "stale" | "deleted" | "failed";
    readonly error?: RoomkeeperError;
    readonly items: readonly Item<T>[];
    readonly messages: readonly Message<T>[];
    readonly hasOlder: boolean;
    readonly loadingOlder: boolean;
    readonly unread: number;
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
    readonly send: (data: T) => string;
    readonly sendAll: (data: readonly T[]) => readonly string[];
    readonly ask: (data: T) => Promise<Json>;
    readonly loadOlder: () => Promise<void>;
    readonly follow: () => AsyncGenerator<Item<T>, never, void>;
    readonly markRead: () => void;
    readonly rejoin: () => void;
    readonly presence: Readable<PresenceSnapshot>;
    readonly enter: () => Unsubscribe;
    readonly signal: (data: Json) => Promise<void>;
    readonly onSignal: (listener: (signal: Signal) => void) => Unsubscribe;
    readonly hold: (data: readonly T[], ms: number) => Promise<Hold>;
    readonly watch: <V = Json>(view: string, args?: Json) => Readable<ViewSnapshot<V>>;
}
export interface UnsentMessage extends Message {
    readonly room: string;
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
export interface RoomInfo {
    readonly name: string;
    readonly messages: number;
    readonly members?: number;
    readonly owner?: number;
    readonly unread: number;
}
export interface Client {
    readonly connection: Readable<ConnectionSnapshot>;
    readonly outbox: Outbox;
    readonly room: <T = Json>(name: string, options?: RoomOptions<T>) => Room<T>;
    readonly rooms: (query?: {
        readonly prefix?: string;
        readonly after?: string;
        readonly limit?: number;
    }) => Promise<{
        readonly rooms: readonly RoomInfo[];
        readonly next?: string;
    }>;
    readonly deleteRoom: (name: string) => Promise<void>;
    readonly connect: () => void;
    readonly disconnect: () => void;
    readonly close: () => Promise<void>;
    readonly wipe: () => Promise<void>;
}
export interface Storage {
    readonly durable: boolean;
    readonly read: (from: string, to: string, limit?: number) => Promise<readonly Entry[]>;
    readonly write: (entries: readonly Entry[]) => Promise<void>;
    readonly close: () => Promise<void>;
    readonly onLoss?: (listener: () => void) => void;
    readonly sharedAs?: string;
}
export type Entry = readonly [key: string, value: unknown];
