import type { Client, ConnectionSnapshot } from "@roomkeeper/client";
export interface Connection extends ConnectionSnapshot {
    readonly connect: Client["connect"];
    readonly disconnect: Client["disconnect"];
}
export declare function useConnection(): Connection;
//# sourceMappingURL=connection.d.ts.map