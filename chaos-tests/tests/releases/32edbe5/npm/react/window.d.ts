import type { Json, RoomOptions, RoomWindow, WindowOptions, WindowSnapshot } from "@roomkeeper/client";
import { type RoomActions } from "./messages.js";
export interface WindowMessages<T> extends WindowSnapshot<T>, RoomActions<T>, Pick<RoomWindow<T>, "loadOlder" | "loadNewer"> {
}
export declare function useWindow<T = Json>(name: string, options?: WindowOptions & Omit<RoomOptions<T>, "page">): WindowMessages<T>;
//# sourceMappingURL=window.d.ts.map