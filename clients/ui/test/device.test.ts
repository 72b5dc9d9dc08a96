// @vitest-environment happy-dom
import { expect, onTestFinished, test, vi } from "vitest";

import { Device } from "../src/device.js";

test("a draft's files are forgotten with their room, and at sign-out", () => {
  const device = new Device("cy");
  const files = [{ key: 0, file: new File([], "notes.txt") }];
  device.write("members", [["lost", []]]);
  for (const draft of ["lost 7", "kept"]) device.keepFiles(draft, files);
  device.forgetLostRooms(new Set(["kept"]));
  expect([device.filesOf("lost 7"), device.filesOf("kept")]).toEqual([[], files]);
  device.wipe();
  expect(device.filesOf("kept")).toEqual([]);
});

test("the released team chat's drafts are taken over for their user, and signing out deletes them", () => {
  localStorage.setItem("team-chat draft ann general", "Half a thought");
  localStorage.setItem("team-chat draft ann general 7", "Older");
  localStorage.setItem("team-chat draft bob general", "Not hers");
  const device = new Device("ann");
  device.write("drafts", [["general 7", "Newer"]]);
  device.migrate();
  expect(Object.fromEntries(device.read("drafts"))).toEqual({ general: "Half a thought", "general 7": "Newer" });
  device.wipe();
  expect(Object.keys(localStorage)).toEqual(["team-chat draft bob general"]);
});

test("a full storage keeps the latest drafts in memory, until sign-out", () => {
  const device = new Device("dan");
  device.write("drafts", [["sent", "Stored"]]);
  const storage = localStorage;
  vi.spyOn(console, "warn").mockImplementation(() => {});
  vi.stubGlobal("localStorage", {
    getItem: (key: string) => storage.getItem(key),
    removeItem: (key: string) => storage.removeItem(key),
    setItem(key: string, value: string) {
      if (value.length > storage.getItem(key)!.length) throw new DOMException("full", "QuotaExceededError");
      storage.setItem(key, value);
    },
  });
  onTestFinished(() => void vi.unstubAllGlobals());
  for (let room = 0; room <= 100; room++) device.write("drafts", [[`room${room}`, "In memory"]]);
  expect(device.read("drafts").size).toBe(100);
  expect(["room0", "room100"].map((room) => device.read("drafts").get(room))).toEqual([undefined, "In memory"]);
  for (const room of ["sent", "room100"]) device.write("drafts", [[room, undefined]]);
  expect(device.read("drafts").has("room100")).toBe(false);
  expect(new Device("dan").read("drafts").size).toBe(0);
  device.wipe();
  expect(device.read("drafts").size).toBe(0);
});
