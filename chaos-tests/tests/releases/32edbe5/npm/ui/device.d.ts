import type { Candidate } from "./message/mentions.js";
import type { Person } from "./types.js";
interface Tables {
    drafts: string;
    picks: readonly Candidate[];
    members: readonly string[];
    people: Person;
}
export interface ChosenFile {
    key: number;
    file: File;
}
type Changes<Name extends keyof Tables> = Iterable<readonly [string, Tables[Name] | undefined]>;
export declare class Device {
    constructor(user: string);
    read<Name extends keyof Tables>(table: Name): Map<string, Tables[Name]>;
    write<Name extends keyof Tables>(table: Name, changes: Changes<Name>): void;
    watch<Name extends keyof Tables>(table: Name, listener: (rows: Map<string, Tables[Name]>) => void): () => void;
    filesOf(draft: string): readonly ChosenFile[];
    keepFiles(draft: string, files: readonly ChosenFile[]): void;
    editOf(key: string): string | undefined;
    keepEdit(key: string, text: string | undefined): void;
    migrate(): void;
    forgetLostRooms(granted: ReadonlySet<string>): void;
    wipe(): void;
}
export {};
//# sourceMappingURL=device.d.ts.map