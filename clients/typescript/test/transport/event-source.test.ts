/** Runs the `EventSource` example of docs/events.md behind a failing proxy, with a paused clock. */
import { readFileSync } from "node:fs";
import { runInNewContext } from "node:vm";
import { expect, it, onTestFinished, vi } from "vitest";

it("the manual's example resumes at its position after error statuses", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const page = readFileSync(new URL("../../../../docs/events.md", import.meta.url), "utf8");
  const sources: Source[] = [];
  /** Like a browser's after an error status, it never reconnects. */
  class Source extends EventTarget {
    readonly close = vi.fn();
    constructor(readonly url: string) {
      super();
      sources.push(this);
    }
  }
  const fetch = vi.fn(async () => Response.json({ ticket: "t" }));
  const context = { url: "", token: "", fetch, setTimeout, EventSource: Source, console: { log: vi.fn() } };
  runInNewContext(/```js\n(.*?)```/s.exec(page)![1]!, context);
  await vi.waitFor(() => expect(sources).toHaveLength(1));
  sources[0]!.dispatchEvent(Object.assign(new Event("message"), { lastEventId: "life:7", data: "{}" }));

  fetch.mockResolvedValueOnce(new Response("<html>", { status: 502 })).mockRejectedValueOnce(new TypeError("no network"));
  for (const at of [0, 1]) {
    sources[at]!.dispatchEvent(new Event("error"));
    await vi.waitFor(async () => {
      await vi.advanceTimersByTimeAsync(10_000);
      expect(sources).toHaveLength(at + 2);
    }, 60_000);
  }
  expect(sources.slice(1).map(({ url }) => url)).toEqual(Array(2).fill("/v1/rooms/chat/events?ticket=t&life=life&from=8"));
  expect(sources.map(({ close }) => close.mock.calls.length)).toEqual([1, 1, 0]);
});
