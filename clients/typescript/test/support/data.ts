import { createHash } from "node:crypto";
import { basename } from "node:path";
import { expect } from "vitest";
import type { Client, Room } from "../../src/index.js";

let rooms = 0;

/** An unused name. It decides the room's shard, so it is derived from the seed. */
export function newRoom(): string {
  const source = `${process.env["TEST_SEED"]} ${basename(expect.getState().testPath!)} ${rooms++}`;
  return `test-${createHash("sha256").update(source).digest("hex").slice(0, 32)}`;
}

/** The content of what a room shows as stored. */
export function stored(room: Room): unknown[] {
  return room
    .getSnapshot()
    .messages.filter((message) => message.state === "stored")
    .map((message) => message.data);
}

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
