import type { Json, Search, SearchOptions, SearchSnapshot } from "@roomkeeper/client";
export interface UseSearchOptions extends SearchOptions {
    readonly room?: string | undefined;
    readonly delayMs?: number | undefined;
}
export interface SearchResults<T = Json> extends SearchSnapshot<T>, Pick<Search<T>, "loadMore"> {
}
export declare function useSearch<T = Json>(typed: string, options?: UseSearchOptions): SearchResults<T>;
//# sourceMappingURL=search.d.ts.map