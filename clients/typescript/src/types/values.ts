/** The types that all others are made of. */

/** Any value that JSON can hold. */
export type Json = null | boolean | number | string | readonly Json[] | { readonly [key: string]: Json | undefined };

/** Ends a subscription. Further calls have no effect. */
export type Unsubscribe = () => void;

/**
 * A value that changes over time, with the interface of React's `useSyncExternalStore`. Both functions work without `this`.
 */
export interface Readable<T> {
  /** Calls `listener` after each change until the returned function is called. */
  readonly subscribe: (listener: () => void) => Unsubscribe;
  /** Returns the current value: an immutable object, the same one until something changes. */
  readonly getSnapshot: () => T;
}
