import { createElement } from "react";
import type { ChatProps } from "./types.js";
export { createClient, RoomkeeperError } from "@roomkeeper/client";
export { wipeChat } from "./client.js";
export { createElement };
export interface MountedChat {
    update: (changes?: Partial<ChatProps>) => void;
    unmount: () => void;
}
export declare function mountChat(element: Element | null, options: ChatProps): MountedChat;
//# sourceMappingURL=mount.d.ts.map