/** The team chat in Chromium, while its cluster is wiped and restored. SCREENSHOTS=FOLDER keeps pictures. */
import { expect, onTestFinished, test } from "vitest";

import { isOnDisk, picture } from "../../../clients/console/test/chromium.js";
import { goOffline, goOnline, openBrowser, say, texts } from "./pages.js";
import { startChat } from "./start.js";

const KEPT = "The release is on Tuesday.";
const LOST = "This is newer than the backup.";
const OFFLINE = "I wrote this on the train.";
const LATER = "Welcome back.";

test("two users continue after a restore without a click, and see a deletion", { timeout: 600_000 }, async () => {
  const chat = await startChat(3);
  onTestFinished(chat.stop);
  const { signIn, errors } = await openBrowser(chat.origin);
  const ann = await signIn("ann", 1);
  const bob = await signIn("bob", 2);
  const bothSee = (...history: string[]) => expect.poll(() => Promise.all([ann, bob].map(texts))).toEqual([history, history]);

  await say(ann, KEPT);
  await bothSee(KEPT);
  await chat.backUp();
  await say(ann, LOST);
  await bothSee(KEPT, LOST);
  await goOffline(bob);
  await say(bob, OFFLINE);

  await chat.restore();
  await goOnline(bob);
  await bothSee(KEPT, OFFLINE);
  await say(ann, LATER);
  await bothSee(KEPT, OFFLINE, LATER);
  for (const page of [ann, bob]) {
    await page.getByText("restored from a backup").waitFor();
    await expect.poll(() => isOnDisk(page, LOST)).toBe(false);
  }
  await picture(bob, "team-restored");
  await bob.reload();
  await bothSee(KEPT, OFFLINE, LATER);

  await chat.operate("room", "delete", "team:public.general", "--yes");
  for (const page of [ann, bob]) {
    await page.getByText("This conversation was deleted").waitFor();
    await expect.poll(() => isOnDisk(page, KEPT)).toBe(false);
  }
  await picture(bob, "team-deleted");
  expect(errors).toEqual([]);
});
