// @vitest-environment happy-dom
import { expect, test } from "vitest";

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
