import type { RoomkeeperError } from "../errors.js";
import type { Gap, Json, Message, Readable, RoomSnapshot } from "../types.js";
export interface WindowOptions {
    readonly around?: string | undefined;
    readonly time?: number | undefined;
    readonly unread?: boolean | undefined;
    readonly ref?: string | undefined;
    readonly only?: "roots" | undefined;
    readonly page?: number | undefined;
}
export interface ReactionTotal<T = Json> {
    readonly data: T;
    readonly users: number;
    readonly own: readonly string[];
}
export interface Relations<T = Json> {
    readonly replies: number;
    readonly unreadReplies: number;
    readonly reactions: number;
    readonly latestReactions: readonly Message<T>[];
    readonly reactionTotals: readonly ReactionTotal<T>[];
    readonly parts: readonly Json[];
    readonly progress?: "streaming" | "ended" | "abandoned";
}
export interface WindowMessage<T = Json> extends Message<T>, Relations<T> {
}
export type WindowItem<T = Json> = WindowMessage<T> | (Gap & Relations<T>);
export interface WindowSnapshot<T = Json> extends Pick<RoomSnapshot, "status" | "revoked" | "restored" | "unread"> {
    readonly error?: RoomkeeperError;
    readonly items: readonly WindowItem<T>[];
    readonly messages: readonly WindowMessage<T>[];
    readonly root?: WindowItem<T>;
    readonly hasOlder: boolean;
    readonly hasNewer: boolean;
    readonly loadingOlder: boolean;
    readonly loadingNewer: boolean;
    readonly read: number;
}
export interface RoomWindow<T = Json> extends Readable<WindowSnapshot<T>> {
    readonly loadOlder: () => Promise<void>;
    readonly loadNewer: () => Promise<void>;
    readonly markRead: () => void;
}
export interface StreamWriter {
    readonly id: string;
    readonly append: (data: Json) => void;
    readonly end: (data: Json) => void;
}
//# sourceMappingURL=types.d.ts.map