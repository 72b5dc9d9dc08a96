// @vitest-environment happy-dom
/** Names, and what the device keeps. */
import { beforeEach, expect, test, vi } from "vitest";

import { Device } from "../src/device.js";
import { Directory } from "../src/people.js";

beforeEach(() => {
  localStorage.clear();
  vi.useFakeTimers();
});

test("each user is looked up once, in batches, and only the name and avatar are kept", async () => {
  const lookUp = vi.fn(() => ({ u0: { name: "Zoe", email: "zoe@example.com" } }));
  const directory = new Directory(new Device("ann"), lookUp);
  for (let n = 0; n < 300; n++) directory.request([`u${n % 150}`, "constructor"]);
  await vi.runAllTimersAsync();
  expect(lookUp.mock.calls.map(([ids]) => ids.length)).toEqual([100, 51]);
  expect(["u0", "constructor"].map((id) => directory.get(id))).toEqual([{ name: "Zoe" }, { name: "constructor" }]);
});

test("a failed lookup shows the id, and is repeated", async () => {
  const lookUp = vi.fn(async () => ({ bob: { name: "Bob" } })).mockRejectedValueOnce(new Error("down"));
  const directory = new Directory(new Device("ann"), lookUp);
  directory.subscribe(() => {});
  directory.request(["bob"]);
  await vi.advanceTimersByTimeAsync(1);
  expect(directory.get("bob").name).toBe("bob");
  await vi.runAllTimersAsync();
  expect(directory.get("bob").name).toBe("Bob");
});

test("drafts belong to one user, and end with the room's grant", () => {
  const device = new Device("ann");
  device.write("members", Object.entries({ kept: ["ann"], lost: ["ann"] }));
  device.write("drafts", Object.entries({ kept: "a", lost: "b", "lost thread": "c", open: "d" }));
  device.forgetLostRooms(new Set(["kept"]));
  expect([...device.read("drafts").keys()]).toEqual(["kept", "open"]);
  expect(new Device("bob").read("drafts").size).toBe(0);
});
