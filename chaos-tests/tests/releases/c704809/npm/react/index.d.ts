export { RoomkeeperProvider, useClient } from "./provider.js";
export type { RoomkeeperProviderProps } from "./provider.js";
export { useConnection } from "./connection.js";
export type { Connection } from "./connection.js";
export { useGrantedRooms, useGrants } from "./grants.js";
export type { GrantedRoomList, Grants } from "./grants.js";
export { useMessages } from "./messages.js";
export type { AppMessages, Messages, RoomActions } from "./messages.js";
export { useEnter, usePresence, useSignals } from "./presence.js";
export { useUnsent } from "./unsent.js";
export type { Unsent } from "./unsent.js";
export { useView } from "./view.js";
export { useWindow } from "./window.js";
export type { WindowMessages } from "./window.js";
//# sourceMappingURL=index.d.ts.map