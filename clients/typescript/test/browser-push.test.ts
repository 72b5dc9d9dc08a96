/** A page's subscription to Web Push, with stand-ins for the browser. The team chat's tests use a real one. */
import { expect, onTestFinished, test, vi } from "vitest";

import { replaceOwner } from "../src/browser/push/owner.js";
import { enablePush } from "../src/browser/push/page.js";

vi.mock("../src/browser/push/owner.js", () => ({
  readOwner: async () => ({ user: "bob", page: "https://chat.example/", scope: "/" }),
  replaceOwner: vi.fn(),
  writeOwner: vi.fn(),
}));

test("a page that the backend refuses leaves another user's pushes on", async () => {
  onTestFinished(() => void vi.unstubAllGlobals());
  vi.stubGlobal("PushManager", {});
  vi.stubGlobal("Notification", { requestPermission: async () => "granted" });
  vi.stubGlobal("location", { href: "https://chat.example/" });
  vi.stubGlobal("navigator", {
    locks: { request: (_name: string, run: () => Promise<void>) => run() },
    serviceWorker: { register: async () => ({ active: {} }), getRegistration: async () => undefined },
  });
  const publicKey = () => Promise.reject(new Error("another user has signed in"));
  await expect(enablePush({ user: "ann", worker: "/worker.js", publicKey, register: vi.fn() })).rejects.toThrow("another user");
  expect(replaceOwner).not.toHaveBeenCalled();
});
