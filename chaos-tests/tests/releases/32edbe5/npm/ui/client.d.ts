import { type Client } from "@roomkeeper/client";
import { Device } from "./device.js";
import type { ChatOptions } from "./types.js";
export declare function useChatClient({ user, url, token, client: given }: ChatOptions, device: Device): Client | null;
export declare function wipeChat(user: string): Promise<void>;
//# sourceMappingURL=client.d.ts.map