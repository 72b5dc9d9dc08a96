import type { AppView, AppViewArgs, AppViewValue, Json, PlainRoomName, TypedApp, TypedRoomName, ViewSnapshot } from "@roomkeeper/client";

import { useClient } from "./provider.js";
import { useReadable } from "./readable.js";

const INITIAL: ViewSnapshot<never> = { status: "loading" };

/**
 * Watches a view of a room's app: its newest value, and whether that is up to date.
 * @param args what it is computed for; need not be the same object each time
 */
export function useView<A extends TypedApp, View extends AppView<A>>(
  name: TypedRoomName<A>,
  view: View,
  ...args: AppViewArgs<A, View>
): ViewSnapshot<AppViewValue<A, View>>;
export function useView<V = Json>(name: PlainRoomName, view: string, args?: Json): ViewSnapshot<V>;
export function useView<V>(name: string, view: string, args?: Json): ViewSnapshot<V> {
  return useReadable<ViewSnapshot<V>>(useClient()?.room(name).watch<V>(view, args), INITIAL);
}
