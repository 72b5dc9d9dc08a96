import type { Badge, ConversationInfo } from "../conversation/types.js";
import type { RoomkeeperError } from "../errors.js";
import type { Action, Item, Readable } from "../types.js";
import type { Relations } from "../window/types.js";
export interface RoomInfo extends ConversationInfo {
    readonly name: string;
    readonly messages: number;
    readonly members?: number;
    readonly owner?: number;
    readonly unread: number;
    readonly retainMs?: number;
    readonly actions?: readonly Action[];
    readonly last?: Item & Partial<Pick<Relations, "parts" | "progress">>;
    readonly lastTime?: number;
}
export interface GrantedRoomsSnapshot {
    readonly status: "idle" | "loading" | "live" | "stale" | "failed";
    readonly error?: RoomkeeperError;
    readonly rooms: readonly RoomInfo[];
}
export interface InboxSnapshot extends GrantedRoomsSnapshot {
    readonly badge: Badge;
}
export interface GrantedRooms extends Readable<InboxSnapshot> {
    readonly refresh: () => Promise<void>;
}
//# sourceMappingURL=types.d.ts.map