import type { Unsubscribe } from "../types/values.js";
import type { Connection } from "./connection.js";

/** Resolves when the connection is online, or will not recover by itself, or the signal is aborted. */
export function whenSettled(connection: Connection, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const look = () => {
      if (!(connection.isOnline || connection.isClosed || connection.failure || signal?.aborted)) return;
      stop();
      signal?.removeEventListener("abort", look);
      resolve();
    };
    const stop = connection.state.subscribe(look);
    signal?.addEventListener("abort", look);
    look();
  });
}

export function onReconnect(connection: Connection, listener: () => void): Unsubscribe {
  let wasOnline = connection.isOnline;
  return connection.state.subscribe(() => {
    if (connection.isOnline && !wasOnline) listener();
    wasOnline = connection.isOnline;
  });
}
