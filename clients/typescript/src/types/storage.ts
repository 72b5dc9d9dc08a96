/** The interface that a storage implements. */

/** Stores a client's data as key-value pairs. Keys sort as strings; values are plain objects, as `structuredClone` copies them. */
export interface Storage {
  /** Whether the data survives the process or page. */
  readonly durable: boolean;
  /** Returns the entries with `from` <= key < `to`, sorted by key: all of them, or the last `limit`. */
  readonly read: (from: string, to: string, limit?: number) => Promise<readonly Entry[]>;
  /**
   * Stores entries, and deletes those with the value `undefined`, atomically. Resolves when the changes would survive a
   * crash.
   */
  readonly write: (entries: readonly Entry[]) => Promise<void>;
  readonly close: () => Promise<void>;
  /** Removes replaced and deleted values from the medium, if the storage keeps them. Called soon after content was redacted. */
  readonly compact?: () => Promise<void>;
  /**
   * Sets the function to call when stored data may be gone though `write` has resolved, for example because the user has deleted the
   * site's data. The client then writes its unsent messages again.
   */
  readonly onLoss?: (listener: () => void) => void;
  /**
   * In browsers: a name that all tabs with the same data have in common. The tabs use it for a Web Lock and a
   * BroadcastChannel, to elect the one that sends for all.
   */
  readonly sharedAs?: string;
}

/** A key and its value. */
export type Entry = readonly [key: string, value: unknown];
