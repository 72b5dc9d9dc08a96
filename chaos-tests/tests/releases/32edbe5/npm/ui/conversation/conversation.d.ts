import type { RoomInfo } from "@roomkeeper/client";
import type { ReactNode } from "react";
import type { Styled } from "../types.js";
export declare function Conversation({ room, ...styled }: Styled & {
    room: string;
}): ReactNode;
export declare function Thread({ room, thread, ...styled }: Styled & {
    room: string;
    thread: string;
}): ReactNode;
interface PanesProps {
    info: RoomInfo;
    hasBack: boolean;
}
export declare function ConversationPanes({ info, hasBack }: PanesProps): import("react").JSX.Element;
export {};
//# sourceMappingURL=conversation.d.ts.map