import type { Readable, Unsubscribe } from "../types/values.js";

/** A {@link Readable} that computes its value on demand, once after each call of `changed`. */
export class Store<T> implements Readable<T> {
  #value: T | undefined;
  #isCurrent = false;
  #isTelling = false;
  readonly #listeners = new Set<() => void>();

  /** @param used called with true before the first subscription, and with false after the last one has ended */
  constructor(
    private readonly compute: () => T,
    private readonly used?: (used: boolean) => void,
  ) {}

  readonly getSnapshot = (): T => {
    if (!this.#isCurrent) {
      this.#value = this.compute();
      this.#isCurrent = true;
    }
    return this.#value as T;
  };

  readonly subscribe = (listener: () => void): Unsubscribe => {
    // The same function may be subscribed twice.
    const entry = () => listener();
    if (this.#listeners.size === 0) this.used?.(true);
    this.#listeners.add(entry);
    return () => {
      if (this.#listeners.delete(entry) && this.#listeners.size === 0) this.used?.(false);
    };
  };

  /** Invalidates the snapshot. Listeners are called once for all changes of the current task. */
  changed(): void {
    this.#isCurrent = false;
    if (this.#isTelling) return;
    this.#isTelling = true;
    queueMicrotask(() => {
      this.#isTelling = false;
      for (const listener of [...this.#listeners]) guard(listener);
    });
  }
}

/** Calls a function of the application and reports its errors, so that they do not stop the client. */
export function guard(call: () => void): void {
  try {
    call();
  } catch (error) {
    if (typeof globalThis.reportError === "function") globalThis.reportError(error);
    else console.error(error);
  }
}
