import { type Json, type Room } from "@roomkeeper/client";
import { type UIMessage, type UIMessageChunk } from "ai";
export interface ChatRequest<M extends UIMessage = UIMessage> {
    readonly messages: M[];
    readonly from: string;
    readonly body: Json | undefined;
}
export interface RequestOptions {
    readonly limit?: number;
}
export type Generate<M extends UIMessage = UIMessage> = (request: ChatRequest<M> & {
    readonly abortSignal: AbortSignal;
}) => ReadableStream<UIMessageChunk> | Promise<ReadableStream<UIMessageChunk>>;
export declare function loadRequest<M extends UIMessage = UIMessage>(room: Room, id: string, options?: RequestOptions): Promise<ChatRequest<M>>;
export declare function respond<M extends UIMessage = UIMessage>(room: Room, id: string, generate: Generate<M>, options?: RequestOptions): Promise<void>;
//# sourceMappingURL=backend.d.ts.map