/** Carries the types of a room's app to the client. `@roomkeeper/app` declares them in the property `~types`, which has no value. */

/** What an app accepts and returns. */
export interface AppTypes {
  /** The events that clients may publish. */
  readonly event: { readonly type: string };
  /** The answer to each type of event. */
  readonly answers: object;
  /** The `args` and the `value` of each view. */
  readonly views: object;
}

/** The type of an app's default export. */
export interface TypedApp {
  readonly "~types"?: AppTypes;
}

/** The name of a room that the app `A` serves. */
export type AppRoomName<A extends TypedApp> = string & { readonly "~app": A };

/** An {@link AppRoomName} as a parameter. A name of the type `any` names no app, and has to match the untyped overload. */
export type TypedRoomName<A extends TypedApp> = AppRoomName<A> & (TypedApp extends A ? never : unknown);

/** Any room name but an {@link AppRoomName}, so that a mistake in a typed call does not match the untyped overload. */
export type PlainRoomName = string & { readonly "~app"?: never };

type Types<A extends TypedApp> = NonNullable<A["~types"]>;
type Field<T, Key> = Key extends keyof T ? T[Key] : never;

export type AppEvent<A extends TypedApp> = Types<A>["event"];
export type AppAnswer<A extends TypedApp, Type> = Field<Types<A>["answers"], Type>;
export type AppView<A extends TypedApp> = keyof Types<A>["views"] & string;
export type AppViewValue<A extends TypedApp, View> = Field<Field<Types<A>["views"], View>, "value">;

/** The arguments after a view's name. They are optional if the view accepts `{}`, which is the server's default. */
export type AppViewArgs<A extends TypedApp, View, Args = Field<Field<Types<A>["views"], View>, "args">> = undefined extends Args
  ? [args?: Args]
  : Record<never, never> extends Args
    ? [args?: Args]
    : [args: Args];

/**
 * Declares which app serves a room: `appRoom<typeof poll>("poll:lunch")`. Returns `name`, with a type from which `client.room` and the
 * React hooks learn the app's events and views. Nothing is checked at run time.
 */
export function appRoom<A extends TypedApp>(name: string): AppRoomName<A> {
  return name as AppRoomName<A>;
}
