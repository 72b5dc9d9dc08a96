export type Json = null | boolean | number | string | Json[] | {
    [key: string]: Json;
};
export type Action = "publish" | "subscribe" | "history" | "presence" | "create" | "delete" | "manage";
export type Method = "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
export type Meta = Record<string, Json>;
export interface ErrorDetails {
    code: string;
    message: string;
    retry?: boolean;
    retry_after_ms?: number;
    items?: {
        index: number;
        id: string;
        reason: string;
    }[];
    [field: string]: unknown;
}
export interface NewRoom {
    members?: readonly (string | {
        user: string;
        actions?: readonly Action[];
    })[];
    meta?: Meta;
    receipts?: boolean;
    ifMissing?: boolean;
    options?: Record<string, Json>;
}
export interface Created {
    life: string;
    existed?: true;
}
export interface ListedRoom {
    room: string;
    life: string;
    first: number;
    next: number;
    messages: number;
}
export interface GrantOptions {
    actions?: readonly Action[];
    since?: "beginning" | "now";
    unread?: boolean;
}
export interface Grant {
    user: string;
    actions: Action[];
    since: number;
    restricted_until?: number;
}
export interface Mentions {
    users?: string[];
    all?: boolean;
}
export interface PublishOptions {
    id?: string | undefined;
    ref?: string;
    thread?: boolean;
    mentions?: Mentions;
    unread?: boolean;
}
export interface Attachment {
    id: string;
    name: string;
    type: string;
    size: number;
    width?: number;
    height?: number;
    thumbnail?: string;
}
export interface Content<Data = Json> extends PublishOptions {
    id: string;
    data?: Data;
    data_b64?: string;
    files?: Attachment[];
    stream?: "open" | "part" | "end";
}
export interface Message<Data = Json> extends Content<Data> {
    offset: number;
    from: string;
    time: number;
    via?: string;
    redacted?: true;
    parts?: Json[];
}
export interface Item<Data = Json> extends Message<Data> {
    kind?: string;
    content?: Data;
    content_b64?: string;
    user?: string;
    actions?: Action[];
}
export interface RoomItems<Data = Json> {
    room: string;
    life: string;
    items: Item<Data>[];
    missed?: {
        first: number;
        last: number;
    };
}
export interface Recipient {
    user: string;
    reason: "mention" | "reply" | "message";
    offset: number;
    unread: number;
    mentions?: number;
    replaces?: number;
}
export interface RoomUnread<Data = Json> {
    room: string;
    life: string;
    tag: string;
    meta?: Meta;
    messages: Message<Data>[];
    users: Recipient[];
}
export interface RoomCleared {
    room: string;
    life: string;
    tag: string;
    users: {
        user: string;
        offset: number;
    }[];
}
export type WebhookEvent<Data = Json> = {
    type: "room.items";
    timestamp: string;
    data: RoomItems<Data>;
} | {
    type: "room.unread";
    timestamp: string;
    data: RoomUnread<Data>;
} | {
    type: "room.cleared";
    timestamp: string;
    data: RoomCleared;
};
export interface Notification<Data = Json> extends Recipient, Omit<RoomUnread, "messages" | "users"> {
    message: Message<Data>;
}
export interface CheckRequest {
    room: string;
    from: string;
    messages: (Content & {
        kind?: "edit";
    })[];
}
export interface CheckReply {
    results: ({
        ok: true;
    } | {
        refuse: string;
    })[];
}
//# sourceMappingURL=types.d.ts.map