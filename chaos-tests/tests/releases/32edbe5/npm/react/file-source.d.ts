import type { FileElement } from "@roomkeeper/client";
export interface FileSource {
    readonly ref: (element: FileElement | null) => void;
    readonly error: Error | undefined;
}
export declare function useFileSource(name: string, id: string | undefined): FileSource;
//# sourceMappingURL=file-source.d.ts.map