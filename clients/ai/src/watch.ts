/** Waits for a window to change. */
import type { RoomWindow, WindowSnapshot } from "@roomkeeper/client";

/** Resolves with the first snapshot that passes `test`. Rejects if the room is lost or `signal` aborts. */
export async function until(
  window: RoomWindow,
  test: (snapshot: WindowSnapshot) => boolean,
  signal?: AbortSignal,
): Promise<WindowSnapshot> {
  let wake = () => {};
  const listener = () => wake();
  const unsubscribe = window.subscribe(listener);
  signal?.addEventListener("abort", listener);
  try {
    for (;;) {
      signal?.throwIfAborted();
      const snapshot = window.getSnapshot();
      if (snapshot.status === "failed" || snapshot.status === "deleted") throw snapshot.error ?? new Error("the room was deleted");
      if (test(snapshot)) return snapshot;
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    }
  } finally {
    unsubscribe();
    signal?.removeEventListener("abort", listener);
  }
}

/** Like `until`, for a live window that has loaded the newest messages. */
export async function untilAtEnd(window: RoomWindow, test = (_: WindowSnapshot) => true): Promise<WindowSnapshot> {
  for (;;) {
    const snapshot = await until(window, (now) => now.status === "live" && !now.loadingNewer && (now.hasNewer || test(now)));
    if (!snapshot.hasNewer) return snapshot;
    await window.loadNewer();
  }
}

/** Keeps a window subscribed during `work`. */
export function whileOpen<T>(window: RoomWindow, work: (window: RoomWindow) => Promise<T>): Promise<T> {
  const unsubscribe = window.subscribe(() => {});
  return work(window).finally(unsubscribe);
}
