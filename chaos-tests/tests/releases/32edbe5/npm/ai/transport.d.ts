import { type Room } from "@roomkeeper/client";
import type { ChatTransport, UIMessage } from "ai";
export interface RoomTransportOptions {
    readonly worker?: string;
}
export interface RoomTransport<M extends UIMessage = UIMessage> extends ChatTransport<M> {
    readonly resumeStreamIsReplay: true;
    readonly loadMessages: (limit?: number) => Promise<M[]>;
    readonly attach: (chat: {
        messages: M[];
    }) => void;
    readonly deleteMessage: (id: string) => Promise<void>;
    readonly claimToolCall: (toolCallId: string) => Promise<boolean>;
}
export declare function roomTransport<M extends UIMessage = UIMessage>(room: Room, { worker }?: RoomTransportOptions): RoomTransport<M>;
//# sourceMappingURL=transport.d.ts.map