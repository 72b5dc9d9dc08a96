import type { Json, ViewSnapshot } from "@roomkeeper/client";
export declare function useView<V = Json>(name: string, view: string, args?: Json): ViewSnapshot<V>;
