import type { RoomkeeperError } from "../errors.js";
import type { Json, Message, Readable } from "../types.js";
import type { Relations } from "../window/types.js";
export interface RoomSearchOptions {
    readonly author?: string | undefined;
    readonly ref?: string | undefined;
    readonly has?: "file" | undefined;
    readonly fromTime?: number | undefined;
    readonly toTime?: number | undefined;
    readonly fields?: readonly string[] | undefined;
    readonly limit?: number | undefined;
}
export interface SearchOptions extends RoomSearchOptions {
    readonly prefix?: string | undefined;
    readonly granted?: boolean | undefined;
    readonly partial?: boolean | undefined;
}
export interface SearchHit<T = Json> {
    readonly room: string;
    readonly life: string;
    readonly message: Message<T> & Partial<Pick<Relations, "parts" | "progress">>;
    readonly snippet: readonly string[];
}
export interface SearchSnapshot<T = Json> {
    readonly status: "idle" | "loading" | "ready" | "failed";
    readonly error?: RoomkeeperError;
    readonly hits: readonly SearchHit<T>[];
    readonly hasMore: boolean;
    readonly searchedTo?: number;
    readonly incomplete?: true;
}
export interface Search<T = Json> extends Readable<SearchSnapshot<T>> {
    readonly loadMore: () => Promise<void>;
}
//# sourceMappingURL=types.d.ts.map