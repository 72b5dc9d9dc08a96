import { createHash } from "node:crypto";
import { basename } from "node:path";
import { expect } from "vitest";
import type { Room } from "../../src/index.js";

export { until } from "./until.js";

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
