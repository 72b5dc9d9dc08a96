import type { Action, Json } from "../types.js";
export interface Mentions {
    readonly users?: readonly string[];
    readonly all?: boolean;
}
export interface RoomMeta {
    readonly [key: string]: Json | undefined;
}
export interface ShownMeta extends RoomMeta {
    readonly title?: string;
    readonly picture?: string;
}
export interface Description {
    readonly meta?: RoomMeta | undefined;
    readonly receipts?: boolean | undefined;
}
export interface CreateOptions extends Description {
    readonly access?: "token" | "granted";
    readonly members?: readonly (string | {
        readonly user: string;
        readonly actions?: readonly Action[];
    })[];
    readonly ifMissing?: boolean;
}
export type NotifyLevel = "default" | "all" | "mentions" | "none";
export interface NotifySetting {
    readonly level: NotifyLevel;
    readonly mutedUntil?: number;
}
export interface NotifyOptions {
    readonly level?: NotifyLevel | undefined;
    readonly mutedUntil?: number | undefined;
    readonly user?: string | undefined;
}
export interface UnreadThread {
    readonly root: string;
    readonly unread: number;
    readonly mentions: number;
    readonly last: number;
}
export interface ConversationInfo {
    readonly mentions?: number;
    readonly replies?: number;
    readonly threadUnread?: number;
    readonly threadMentions?: number;
    readonly threads?: readonly UnreadThread[];
    readonly meta?: ShownMeta;
    readonly firstMembers?: readonly string[];
    readonly memberCount?: number;
    readonly receipts?: true;
    readonly defaultLevel?: "mentions";
    readonly notify?: NotifySetting;
    readonly restrictedUntil?: number;
}
export interface Badge {
    readonly rooms: number;
    readonly messages: number;
    readonly mentions: number;
}
export interface Badges {
    readonly users: Readonly<Record<string, Badge>>;
    readonly incomplete?: true;
}
export type Seen = Readonly<Record<string, number>>;
//# sourceMappingURL=types.d.ts.map