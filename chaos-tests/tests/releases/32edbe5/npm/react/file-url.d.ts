export interface FileUrl {
    readonly url?: string;
    readonly error?: Error;
}
export declare function useFileUrl(name: string, id: string | undefined): FileUrl;
//# sourceMappingURL=file-url.d.ts.map