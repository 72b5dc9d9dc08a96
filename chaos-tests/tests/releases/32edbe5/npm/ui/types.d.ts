import type { Client, ClientOptions, RoomInfo, WindowMessage } from "@roomkeeper/client";
import type { CSSProperties, ReactNode } from "react";
import type { Texts } from "./texts.js";
export interface Person {
    name: string;
    avatar?: string | null | undefined;
}
type People = Readonly<Record<string, Person | undefined>>;
export interface Place {
    room?: string | undefined;
    thread?: string | undefined;
    message?: string | undefined;
}
export interface RoomDescription {
    title?: string | undefined;
    subtitle?: string | undefined;
    icon?: ReactNode;
    mentionable?: readonly string[] | undefined;
}
export interface ChatAction {
    label: string;
    icon?: ReactNode;
    run: () => unknown;
}
export interface Slots {
    inboxHeader?: ReactNode;
    inboxEnd?: ((query: string) => ReactNode) | undefined;
    inboxFooter?: ReactNode;
    notMember?: ((room: string) => ReactNode) | undefined;
}
export interface ChatOptions {
    user: string;
    url?: ClientOptions["url"] | undefined;
    token?: ClientOptions["token"] | undefined;
    client?: Client | null | undefined;
    people?: ((ids: string[]) => People | Promise<People>) | undefined;
    place?: Place | undefined;
    onNavigate?: ((place: Place) => void) | undefined;
    theme?: "light" | "dark" | "system" | undefined;
    locale?: string | undefined;
    texts?: Partial<Texts> | undefined;
    describeRoom?: ((room: RoomInfo) => RoomDescription | null | undefined) | undefined;
    renderMessage?: ((context: {
        room: string;
        message: WindowMessage;
        body: ReactNode;
    }) => ReactNode) | undefined;
    roomActions?: ((room: RoomInfo) => readonly ChatAction[]) | undefined;
    messageActions?: ((context: {
        room: string;
        message: WindowMessage;
    }) => readonly ChatAction[]) | undefined;
    slots?: Slots | undefined;
}
export interface Styled {
    className?: string | undefined;
    style?: CSSProperties | undefined;
}
export interface ChatProps extends ChatOptions, Styled {
    children?: ReactNode;
}
export {};
//# sourceMappingURL=types.d.ts.map