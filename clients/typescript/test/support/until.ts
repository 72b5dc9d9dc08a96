/** Imports nothing from Node.js, so that pages can use it. */
import type { Client } from "../../src/index.js";

/** Resolves when the connection is in a state. */
export function until(client: Client, status: string): Promise<void> {
  return new Promise((resolve) => {
    const look = () => {
      if (client.connection.getSnapshot().status !== status) return;
      stop();
      resolve();
    };
    const stop = client.connection.subscribe(look);
    look();
  });
}
