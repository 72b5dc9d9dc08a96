import { type Item, type Json, type ReactionTally, type Relations, type WindowMessage } from "@roomkeeper/client";
export declare const REACTIONS: readonly string[];
export interface Readable {
    data?: unknown;
    files?: readonly {
        name: string;
    }[] | undefined;
    via?: string | undefined;
    parts?: readonly unknown[] | undefined;
}
export declare const messageData: (text: string) => Json;
export declare const reactionData: (emoji: string) => Json;
export declare const withText: (data: Json, text: string) => Json;
export declare function textOf({ data, via, parts }: Readable): string | undefined;
export declare function isIncomplete(message: Pick<WindowMessage, "data" | "via" | "parts" | "progress">): boolean;
export declare const originOf: (item: Item | undefined) => {
    from: string;
    time: number;
} | undefined;
export declare function reactionsOf({ latestReactions, reactionTotals }: Pick<Relations, "latestReactions" | "reactionTotals">): ReactionTally[];
//# sourceMappingURL=content.d.ts.map