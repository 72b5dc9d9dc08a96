/** A closed client leaves no timer that keeps Node.js running. */
import { expect, it, onTestFinished, vi } from "vitest";
import { createClient } from "../src/index.js";

it("holds no timer for subscribers that leave during or after the close", async () => {
  const client = createClient({ url: "http://127.0.0.1:1", user: "ann", connect: false });
  const room = client.room("a");
  const unsubscribes = [room.window(), room.watch("count")].map((store) => store.subscribe(() => {}));
  const set = vi.spyOn(globalThis, "setTimeout");
  const clear = vi.spyOn(globalThis, "clearTimeout");
  onTestFinished(() => void vi.restoreAllMocks());
  await client.close();
  for (const unsubscribe of unsubscribes) unsubscribe();
  const cleared = clear.mock.calls.flat();
  const timers: NodeJS.Timeout[] = set.mock.results.map(({ value }) => value);
  expect(timers.filter((timer) => timer.hasRef() && !cleared.includes(timer)).length).toBe(0);
});
