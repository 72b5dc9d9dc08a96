import type { Client } from "@roomkeeper/client";
import { type ReactNode } from "react";
export interface RoomkeeperProviderProps {
    readonly client: Client | null;
    readonly children?: ReactNode;
}
export declare function RoomkeeperProvider({ client, children }: RoomkeeperProviderProps): ReactNode;
export declare function useClient(): Client | null;
export declare function noClient(): never;
//# sourceMappingURL=provider.d.ts.map