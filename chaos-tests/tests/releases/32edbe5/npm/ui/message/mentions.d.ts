import type { Item, Mentions } from "@roomkeeper/client";
export interface Candidate {
    id: string | undefined;
    name: string;
}
export declare const EVERYBODY: Candidate;
export declare const fold: (text: string) => string;
export declare function splitAtMentions(text: string, names: readonly string[]): string[];
export declare const escapeName: (name: string) => string;
export declare function mentionsIn(text: string, candidates: readonly Candidate[], picked?: readonly Candidate[]): Mentions | undefined;
export declare const typedName: (text: string) => string | undefined;
export declare function suggest(typed: string, candidates: readonly Candidate[]): Candidate[];
export declare function isMentioned(user: string, item: Item): boolean;
//# sourceMappingURL=mentions.d.ts.map