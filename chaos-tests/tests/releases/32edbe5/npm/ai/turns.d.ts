import type { Json, WindowItem, WindowMessage } from "@roomkeeper/client";
import type { UIMessage } from "ai";
export interface Ask<M extends UIMessage = UIMessage> {
    readonly type: "ask";
    readonly message?: M;
    readonly replaces?: true;
    readonly continues?: string;
    readonly follows?: string;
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
export interface Outputs {
    readonly type: "outputs";
    readonly message: string;
    readonly tools: readonly ToolUpdate[];
}
export interface Stop {
    readonly type: "stop";
    readonly message?: string;
    readonly deletes?: true;
}
export interface Deletion {
    readonly type: "delete";
    readonly request: string;
}
export interface Turn {
    readonly request: WindowMessage;
    readonly ask: Ask;
    readonly isStopped: boolean;
    readonly followsStop: boolean;
    answer?: WindowMessage;
    isRedacted: boolean;
    readonly outputs: Outputs[];
}
export type IsAssistant = (sender: Pick<WindowMessage, "from" | "own" | "via">) => boolean;
declare const UPDATED_STATES: readonly ["output-available", "output-error", "approval-responded"];
export declare function turnsOf(items: readonly WindowItem[], isAssistant: IsAssistant): Turn[];
export declare function isRefused({ request }: Turn): boolean;
export declare function isRunning(turn: Turn): boolean;
export declare function isOutputs(data: unknown): data is Outputs;
export declare function isDeletion(data: unknown): data is Deletion;
export declare function isToolUpdate(value: unknown): value is ToolUpdate;
export declare function hasType(value: unknown): boolean;
export declare function fieldsOf(value: unknown): Readonly<Record<string, unknown>>;
export {};
//# sourceMappingURL=turns.d.ts.map