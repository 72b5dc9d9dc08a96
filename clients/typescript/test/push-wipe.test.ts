/** What a sign-out does to Web Push, in Chromium. It can subscribe only at Google, so a stand-in keeps the subscription. */
import type { Page } from "playwright-core";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { Pages } from "./support/browser.js";

let pages: Pages;
beforeAll(async () => {
  pages = await Pages.open();
});
afterAll(() => pages.close());

const STAND_IN = `
  const subscription = { options: {}, toJSON: () => ({}), unsubscribe: async () => localStorage.removeItem("subscribed") };
  PushManager.prototype.subscribe = async () => (localStorage.subscribed = "yes") && subscription;
  PushManager.prototype.getSubscription = async () => (localStorage.subscribed ? subscription : null);
  globalThis.push = async (call, user) =>
    (await import("/push.js"))[call]({ user, worker: "/push-worker.js", publicKey: "AAAA", register: async () => {} });
`;

/** Returns a tab for each user, in one browser. */
async function openTabs<Users extends string[]>(...users: Users): Promise<{ [Index in keyof Users]: Page }> {
  const person = await pages.person();
  onTestFinished(() => person.close());
  await person.grantPermissions(["notifications"]);
  await person.addInitScript(STAND_IN);
  return Promise.all(users.map((user) => pages.tab(person, { user, room: "a", connect: false }))) as never;
}

const stateOf = (page: Page): Promise<unknown> =>
  page.evaluate(`import("/browser/push/owner.js").then(async ({ readOwner }) => [(await readOwner())?.user, localStorage.subscribed])`);

it("a wipe ends its user's pushes, and a former user's tab leaves them on", async () => {
  const [ann, bob] = await openTabs("ann", "bob");
  await ann.evaluate(`push("enablePush", "ann")`);
  await bob.evaluate(`push("enablePush", "bob")`);
  await ann.evaluate("client.wipe()");
  expect(await stateOf(bob)).toEqual(["bob", "yes"]);
  await bob.evaluate("client.wipe()");
  expect(await stateOf(bob)).toEqual([undefined, undefined]);
});

it("a renewal that a wipe overtakes does not turn the pushes on again", async () => {
  const [bob] = await openTabs("bob");
  await bob.evaluate(`push("enablePush", "bob")`);
  await bob.evaluate(`{
    const register = navigator.serviceWorker.register.bind(navigator.serviceWorker);
    navigator.serviceWorker.register = (url) => client.wipe().then(() => register(url));
  } undefined`);
  expect(await bob.evaluate(`push("resumePush", "bob")`)).toBe(false);
  expect(await stateOf(bob)).toEqual([undefined, undefined]);
});

it("a wipe that cannot end the pushes rejects, and can be repeated", async () => {
  const [bob] = await openTabs("bob");
  await bob.evaluate(`push("enablePush", "bob")`);
  await bob.evaluate(`{
    const open = indexedDB.open.bind(indexedDB);
    indexedDB.open = (name, ...rest) => (name === "roomkeeper-push" ? undefined : open(name, ...rest));
  } undefined`);
  expect(await bob.evaluate("client.wipe().catch((error) => error.code)")).toBe("client_storage");
  await bob.evaluate("delete indexedDB.open, client.wipe()");
  expect(await stateOf(bob)).toEqual([undefined, undefined]);
});
