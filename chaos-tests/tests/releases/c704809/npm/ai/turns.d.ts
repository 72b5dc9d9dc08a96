import type { Json, WindowItem, WindowMessage } from "@roomkeeper/client";
import type { UIMessage } from "ai";
export interface Ask<M extends UIMessage = UIMessage> {
    readonly type: "ask";
    readonly message?: M;
    readonly replaces?: true;
    readonly continues?: string;
    readonly tools?: readonly ToolUpdate[];
    readonly body?: Json;
}
export interface ToolUpdate {
    readonly toolCallId: string;
    readonly state: (typeof UPDATED_STATES)[number];
    readonly output?: unknown;
    readonly errorText?: string;
    readonly approval?: {
        readonly id: string;
        readonly approved: boolean;
        readonly reason?: string;
    };
}
export interface Stop {
    readonly type: "stop";
}
export interface Turn {
    readonly request: WindowMessage;
    readonly ask: Ask;
    readonly isStopped: boolean;
    answer?: WindowMessage;
    isRedacted?: true;
}
export type IsAssistant = (sender: Pick<WindowMessage, "from" | "own" | "via">) => boolean;
declare const UPDATED_STATES: readonly ["output-available", "output-error", "approval-responded"];
export declare function turnsOf(items: readonly WindowItem[], isAssistant: IsAssistant): Turn[];
export declare function isRefused({ request }: Turn): boolean;
export declare function isRunning(turn: Turn): boolean;
export declare function isToolUpdate(value: unknown): value is ToolUpdate;
export declare function hasType(value: unknown): boolean;
export declare function fieldsOf(value: unknown): Readonly<Record<string, unknown>>;
export {};
//# sourceMappingURL=turns.d.ts.map