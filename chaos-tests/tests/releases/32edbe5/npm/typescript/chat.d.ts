import type { RoomInfo } from "./inbox/types.js";
import type { Json, Message } from "./types.js";
import type { Relations } from "./window/types.js";
export interface ReactionTally {
    readonly key: string;
    readonly count: number;
    readonly users: readonly string[];
    readonly own: readonly string[];
}
export declare function tallyReactions<T>(message: Pick<Relations<T>, "latestReactions"> & Partial<Pick<Relations<T>, "reactionTotals">>, keyOf: (data: T) => string | undefined): ReactionTally[];
export declare function firstUnread<M extends Message<unknown>>(messages: readonly M[], read: number): M | undefined;
export declare function byRecency<R extends Pick<RoomInfo, "lastTime">>(rooms: readonly R[]): R[];
export interface AnswerResult {
    readonly type: string;
    readonly ok: boolean;
    readonly text?: string;
    readonly error?: string;
    readonly finishReason?: string;
    readonly done?: true;
    readonly toolCalls?: readonly {
        readonly id: string;
        readonly name: string;
        readonly arguments: string;
    }[];
    readonly usage?: {
        readonly inputTokens?: number;
        readonly outputTokens?: number;
    };
}
export interface Answer {
    readonly call: string;
    readonly text: string;
    readonly result?: AnswerResult;
}
export declare function answerOf(message: Pick<Message<unknown>, "data" | "via"> & {
    readonly parts?: readonly Json[];
}): Answer | undefined;
//# sourceMappingURL=chat.d.ts.map