import type { Grant, GrantedRooms, InboxSnapshot, Room, RoomkeeperError } from "@roomkeeper/client";
export interface GrantedRoomList extends InboxSnapshot {
    readonly refresh: GrantedRooms["refresh"];
}
export declare function useGrantedRooms(): GrantedRoomList;
interface Loaded {
    readonly status: "loading" | "live" | "stale" | "failed";
    readonly error?: RoomkeeperError;
    readonly grants: readonly Grant[];
    readonly hasMore: boolean;
}
export interface Grants extends Loaded {
    readonly loadMore: () => void;
    readonly grant: Room["grant"];
    readonly revoke: Room["revoke"];
    readonly restrict: Room["restrict"];
}
export declare function useGrants(name: string): Grants;
export {};
//# sourceMappingURL=grants.d.ts.map