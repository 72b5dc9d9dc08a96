export interface AppTypes {
    readonly event: {
        readonly type: string;
    };
    readonly answers: object;
    readonly views: object;
}
export interface TypedApp {
    readonly "~types"?: AppTypes;
}
export type AppRoomName<A extends TypedApp> = string & {
    readonly "~app": A;
};
export type TypedRoomName<A extends TypedApp> = AppRoomName<A> & (TypedApp extends A ? never : unknown);
export type PlainRoomName = string & {
    readonly "~app"?: never;
};
type Types<A extends TypedApp> = NonNullable<A["~types"]>;
type Field<T, Key> = Key extends keyof T ? T[Key] : never;
export type AppEvent<A extends TypedApp> = Types<A>["event"];
export type AppAnswer<A extends TypedApp, Type> = Field<Types<A>["answers"], Type>;
export type AppView<A extends TypedApp> = keyof Types<A>["views"] & string;
export type AppViewValue<A extends TypedApp, View> = Field<Field<Types<A>["views"], View>, "value">;
export type AppViewArgs<A extends TypedApp, View, Args = Field<Field<Types<A>["views"], View>, "args">> = undefined extends Args ? [args?: Args] : Record<never, never> extends Args ? [args?: Args] : [args: Args];
export declare function appRoom<A extends TypedApp>(name: string): AppRoomName<A>;
export {};
//# sourceMappingURL=app.d.ts.map