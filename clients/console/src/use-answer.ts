import { useCallback, useEffect, useState } from "react";

/** The latest result of a request. Both fields are `undefined` until the first one arrives. */
export interface Answer<T> {
  /** Stays while later requests fail. */
  readonly value: T | undefined;
  readonly error: unknown;
}

const PENDING: Answer<never> = { value: undefined, error: undefined };

/**
 * Calls `load`, and again `everyMs` after each result while the page is visible. Calls never overlap, except after `reload`.
 * Another `load` discards the former one's results, so memoize it.
 */
export function useAnswer<T>(load: () => Promise<T>, everyMs?: number): Answer<T> & { readonly reload: () => void } {
  const [latest, setLatest] = useState<Answer<T> & { readonly load?: () => Promise<T> }>(PENDING);
  const [reloads, setReloads] = useState(0);
  useEffect(() => {
    let isOver = false;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const run = async (isDue: boolean) => {
      if (isDue) {
        try {
          const value = await load();
          if (!isOver) setLatest({ load, value, error: undefined });
        } catch (error) {
          if (!isOver) setLatest((former) => ({ load, value: former.load === load ? former.value : undefined, error }));
        }
      }
      if (!isOver && everyMs !== undefined) {
        timer = setTimeout(() => void run(!document.hidden), everyMs);
      }
    };
    void run(true);
    return () => {
      isOver = true;
      clearTimeout(timer);
    };
  }, [load, everyMs, reloads]);
  const reload = useCallback(() => setReloads((count) => count + 1), []);
  const { value, error } = latest.load === load ? latest : PENDING;
  return { value, error, reload };
}
