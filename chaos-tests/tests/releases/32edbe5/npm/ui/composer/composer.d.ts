import { type RoomInfo } from "@roomkeeper/client";
import { type ReactNode, type RefObject } from "react";
import type { Styled } from "../types.js";
export declare function Composer({ room, thread, ...styled }: Styled & {
    room: string;
    thread?: string | undefined;
}): ReactNode;
interface ComposerProps {
    info: RoomInfo;
    thread: string | undefined;
    field: RefObject<HTMLTextAreaElement | null>;
    onSent?: () => void;
    onUp?: () => void;
}
export declare function RoomComposer(props: ComposerProps): import("react").JSX.Element;
export {};
//# sourceMappingURL=composer.d.ts.map