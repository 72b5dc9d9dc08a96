import { expect, test } from "vitest";
import { parseOptions } from "../src/options.js";

const parse = (line: string) => parseOptions(line.split(" "));

test("a few users form one team", () => {
  expect(parse("--users 30")).toMatchObject({ users: 30, team: 30 });
  expect(parse("--users 600")).toMatchObject({ users: 600, team: 200 });
});

test("a setting becomes the nodes' variable", () => {
  expect(parse("--set failover.suspect_after=60s").settings).toEqual({ ROOMKEEPER_FAILOVER_SUSPECT_AFTER: "60s" });
});

test.each([
  ["--users 35", "--users: 35 is not a multiple of 10"],
  ["--users 300", "--users: 300 is not a multiple of --team, which is 200"],
  ["--nodes 2", '--nodes: "2" is not a whole number from 3 to 20'],
  ["--users 200 --users-max 100", '--users-max: "100" is not a whole number from 200'],
  ["--phases kill,reboot", '--phases: "reboot" is not one of'],
  ["--set ballast", '--set: "ballast" is not NAME=VALUE'],
])("%s is refused", (line, message) => {
  expect(() => parse(line)).toThrow(message);
});
