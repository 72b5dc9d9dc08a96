/** Months pass while all nodes and devices are off. */
import assert from "node:assert/strict";
import type { Model } from "../model.js";
import { USERS } from "../state.js";
import { DAY_MS } from "../system/clock.js";
import { type Operation, operation } from "./operation.js";

/** Longer than a consumer's idle cursor lasts, and shorter than the cluster remembers removals. */
const JUMP_MS = 200 * DAY_MS;
/** This room's message expires last, and so shows that the nodes have caught up. */
const WITNESS = "/v1/rooms/witness";

/** The model fires no timers, and does not know when a room forgets the ids of trimmed messages, or the cursors of users without a grant. */
function isPredictable({ room, jump }: Model): boolean {
  if (!room || jump || room.timers.length > 0 || room.log.some(({ isTrimmed }) => isTrimmed)) return false;
  return [...room.marks.keys()].every((user) => room.grants.has(user));
}

export const CLOCK_OPERATIONS: Record<string, Operation> = {
  jumpClock: operation({
    weight: 2,
    args: [],
    // A sequence has only one jump, so it waits for a read mark that could be lost.
    when: ({ model }) => isPredictable(model) && model.room!.marks.size > 0,
    async run({ model, system }) {
      await system.operate("PUT", WITNESS, { options: { retain_ms: JUMP_MS - DAY_MS } });
      await system.operate("POST", `${WITNESS}/messages`, { messages: [{ id: crypto.randomUUID(), data: 0 }] });
      for (const user of USERS) system.devices[user].disconnect();
      await system.cluster.restartAhead(JUMP_MS);
      model.jumpTo(Date.now());
      await system.until(async () => {
        const { messages } = await system.operate<{ messages: number }>("GET", WITNESS);
        assert(messages === 0, "retention ignores the clock");
      });
      await system.operate("DELETE", WITNESS);
      for (const user of USERS) {
        system.devices[user] = await system.devices[user].reload();
        system.devices[user].openRoom();
      }
    },
  }),
};
