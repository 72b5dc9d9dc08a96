import { useEffect, useRef, useState } from "react";

interface Action {
  /** Runs a task. Its failure becomes `error`, and its signal aborts when the component is removed. */
  readonly run: (task: (signal: AbortSignal) => Promise<void>) => void;
  readonly isBusy: boolean;
  readonly error: unknown;
}

/** The state of a request that the user starts. `run` does nothing while one is under way, so its button can keep the focus. */
export function useAction(): Action {
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<unknown>();
  const running = useRef<AbortController>(undefined);
  useEffect(() => () => running.current?.abort(), []);
  const run: Action["run"] = (task) => {
    if (!isBusy) {
      running.current = new AbortController();
      setBusy(true);
      setError(undefined);
      task(running.current.signal)
        .catch(setError)
        .finally(() => setBusy(false));
    }
  };
  return { run, isBusy, error };
}
