import type { AppView, AppViewArgs, AppViewValue, Json, PlainRoomName, TypedApp, TypedRoomName, ViewSnapshot } from "@roomkeeper/client";
export declare function useView<A extends TypedApp, View extends AppView<A>>(name: TypedRoomName<A>, view: View, ...args: AppViewArgs<A, View>): ViewSnapshot<AppViewValue<A, View>>;
export declare function useView<V = Json>(name: PlainRoomName, view: string, args?: Json): ViewSnapshot<V>;
//# sourceMappingURL=view.d.ts.map