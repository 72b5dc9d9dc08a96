import { SigningKey } from "./tokens.js";
import type { Created, Grant, GrantOptions, ListedRoom, Meta, Method, NewRoom, PublishOptions } from "./types.js";
export interface BackendOptions {
    url: string | readonly string[];
    user: string;
    key?: SigningKey | undefined;
    token?: () => string | Promise<string>;
    ca?: string | Buffer | undefined;
    timeoutMs?: number;
}
export declare class Backend {
    constructor({ url, user, key, token, ca, timeoutMs }: BackendOptions);
    token(user: string, rooms?: readonly string[]): string;
    direct(user: string, other: string, { prefix, meta }?: {
        prefix?: string;
        meta?: Meta;
    }): Promise<string>;
    create(room: string, { members, meta, receipts, options, ifMissing, ...unknown }?: NewRoom): Promise<Created>;
    delete(room: string): Promise<void>;
    rooms(prefix?: string): AsyncGenerator<ListedRoom>;
    grant(room: string, user: string, { actions, since, unread, ...unknown }?: GrantOptions): Promise<void>;
    revoke(room: string, user: string): Promise<void>;
    grants(room: string): AsyncGenerator<Grant>;
    publish(room: string, data: unknown, options?: PublishOptions): Promise<{
        id: string;
        offset: number;
    }>;
    request<Reply = unknown>(method: Method, path: string, body?: object, { isIdempotent }?: {
        isIdempotent?: boolean | undefined;
    }): Promise<Reply>;
}
//# sourceMappingURL=backend.d.ts.map