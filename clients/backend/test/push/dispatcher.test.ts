import { expect, test, vi } from "vitest";

import { Dispatcher } from "../../src/push/dispatcher.js";
import type { Job } from "../../src/push/job.js";
import { clearingPayload } from "../../src/push/payload.js";
import type { Provider } from "../../src/push/providers/provider.js";

const COMMON = { user: "bob", room: "dm:1", life: "1", tag: "a", time: 0 };

test.each([
  { name: "its own notification", offset: 9, replaces: undefined, isSent: true },
  { name: "a newer notification", offset: 10, replaces: undefined, isSent: false },
  { name: "its replacement", offset: 4, replaces: 9, isSent: false },
])("a clearing push after $name is sent: $isSent", async ({ offset, replaces, isSent }) => {
  const send = vi.fn<Provider["send"]>(async () => ({ kind: "done" }));
  const dispatcher = new Dispatcher(new Map([["fcm", { canClear: true, parse: (device) => device, send }]]));
  const jobs: Job[] = [
    { ...COMMON, type: "unread", reason: "message", hasContent: true, offset, replaces },
    { ...COMMON, type: "cleared", offset: 9 },
  ];
  for (const job of jobs) await dispatcher.send({ provider: "fcm", address: "token" }, job, clearingPayload(job, 0));
  expect(send).toHaveBeenCalledTimes(isSent ? 2 : 1);
});
