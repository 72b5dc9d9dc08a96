import type { RoomkeeperError } from "../errors.js";
export interface MessageFile {
    readonly id: string;
    readonly name: string;
    readonly type: string;
    readonly size: number;
    readonly width?: number;
    readonly height?: number;
    readonly thumbnail?: string;
    readonly progress?: number;
}
export interface FileElement {
    src: string;
    readonly currentSrc: string;
}
export interface ShowOptions {
    readonly onError?: ((error: RoomkeeperError | undefined) => void) | undefined;
}
export type NewFile = Blob | NamedFile;
export interface NamedFile {
    readonly data: Blob | Uint8Array;
    readonly name: string;
    readonly type?: string | undefined;
    readonly original?: boolean | undefined;
}
//# sourceMappingURL=types.d.ts.map