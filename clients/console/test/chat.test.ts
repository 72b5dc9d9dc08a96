import { expect, test } from "vitest";

import { url } from "../../typescript/test/support/nodes.js";
import { isOnDisk, picture } from "./chromium.js";
import { open, say, shown } from "./pages.js";

test("two people chat through two nodes; one writes offline, reloads and comes back", async () => {
  const room = "chat";
  const ann = await open(`${url(1)}/?user=ann#/rooms/${room}`);
  const bob = await open(`${url(2)}/?user=bob#/rooms/${room}`);

  await say(ann, "Hello Bob");
  await bob.getByRole("log").getByText("Hello Bob").waitFor();
  await say(bob, "Hello Ann");
  await ann.getByRole("log").getByText("Hello Ann").waitFor();
  await ann.getByLabel("2 here").waitFor();
  await picture(ann, "1-chat");

  const offline = Array.from({ length: 10 }, (_, index) => `from the tunnel ${index + 1}`);
  await ann.getByRole("switch").click();
  for (const text of offline) {
    await say(ann, text);
  }
  await say(bob, "Are you there?");
  await bob.locator(".message[data-state=stored]").getByText("Are you there?").waitFor();
  await ann.getByText("10 messages in the outbox").waitFor();
  await expect.poll(() => isOnDisk(ann, "from the tunnel 10")).toBe(true);
  await ann.reload();
  await ann.getByText("10 messages in the outbox").waitFor();
  await picture(ann, "2-offline");
  // The page shows this text only for a moment, so the wait begins before the click.
  await Promise.all([ann.getByText("Outbox empty: 10 messages stored").waitFor(), ann.getByRole("switch").click()]);
  await picture(ann, "3-drained");

  const expected = ["Hello Bob", "Hello Ann", "Are you there?", ...offline].map((text, index) => `${index + 1} ${text}`);
  await expect.poll(() => shown(ann)).toEqual(expected);
  await expect.poll(() => shown(bob)).toEqual(expected);
});
