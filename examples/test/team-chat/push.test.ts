/** How the team chat words its notifications. */
import { expect, test } from "vitest";

import { render } from "../../team-chat/server/notifier.js";

function textOf(text: string, message: object = {}, notification: object = {}) {
  return render({
    room: "team:private.plans.1",
    life: "3-70-0",
    tag: "9f2c41d07be5a611",
    meta: { title: "Launch" },
    user: "bob",
    reason: "message",
    offset: 4,
    unread: 1,
    message: { offset: 4, id: "id", from: "ann", time: 0, data: { type: "say", text }, ...message },
    ...notification,
  });
}

test("a notification names the sender, the reason and the conversation", () => {
  expect(textOf("**Hi**")).toEqual({ title: "ann wrote in #Launch", body: "Hi" });
  expect(textOf("Hi", {}, { reason: "mention", room: "team:direct.ann.bob" })?.title).toBe("ann mentioned you in a direct message");
});

test("a notification cuts no emoji", () => {
  expect(textOf(`a${"🇳🇴".repeat(200)}`)?.body).toBe(`a${"🇳🇴".repeat(99)}`);
});

test("a notification names the message's files", () => {
  const files = ["__init__.py", "b.txt"].map((name) => ({ id: name, name, type: "text/plain", size: 1 }));
  expect(textOf("", { files })?.body).toBe("📎 __init__.py +1");
});
