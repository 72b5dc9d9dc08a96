import type { Json, Room, RoomOptions, RoomSnapshot } from "@roomkeeper/client";
export interface Messages<T> extends RoomSnapshot<T> {
    readonly send: Room<T>["send"];
    readonly sendAll: Room<T>["sendAll"];
    readonly loadOlder: Room<T>["loadOlder"];
    readonly markRead: Room<T>["markRead"];
    readonly rejoin: Room<T>["rejoin"];
}
export declare function useMessages<T = Json>(name: string, options?: RoomOptions<T>): Messages<T>;
