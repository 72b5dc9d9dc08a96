import { expect, test } from "vitest";

import { inInboxOrder } from "../src/inbox/order.js";

test("unread replies put a room first, unless it is muted", () => {
  const rooms = [
    { name: "replied", lastTime: 1, threadUnread: 1 },
    { name: "muted", lastTime: 2, threadUnread: 1, notify: { level: "none" } },
    { name: "newest", lastTime: 3 },
  ];
  expect(inInboxOrder(rooms).map(({ name }) => name)).toEqual(["replied", "newest", "muted"]);
});
