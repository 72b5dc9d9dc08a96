import type { AppRoom, Json, Room, RoomOptions, RoomSnapshot, TypedApp, TypedRoomName } from "@roomkeeper/client";
export interface Messages<T> extends RoomSnapshot<T>, RoomActions<T> {
    readonly loadOlder: Room<T>["loadOlder"];
}
export interface RoomActions<T> {
    readonly send: Room<T>["send"];
    readonly sendAll: Room<T>["sendAll"];
    readonly ask: Room<T>["ask"];
    readonly edit: Room<T>["edit"];
    readonly redact: Room<T>["redact"];
    readonly stream: Room<T>["stream"];
    readonly markRead: Room<T>["markRead"];
    readonly markReadUpTo: Room<T>["markReadUpTo"];
    readonly rejoin: Room<T>["rejoin"];
}
export type AppMessages<A extends TypedApp, T = Json> = Omit<Messages<T>, Sending> & Pick<AppRoom<A, T>, Sending>;
type Sending = "send" | "sendAll" | "ask";
export declare function useMessages<A extends TypedApp, T = Json>(name: TypedRoomName<A>, options?: RoomOptions<T>): AppMessages<A, T>;
export declare function useMessages<T = Json>(name: string, options?: RoomOptions<T>): Messages<T>;
export declare function actionsOf<T>(room: Room<T> | undefined): RoomActions<T>;
export {};
//# sourceMappingURL=messages.d.ts.map