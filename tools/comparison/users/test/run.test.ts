/** The load runs through all its phases. Its times depend on the machine, so only counts are checked. */
import { execFile } from "node:child_process";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";

test("ten users go through every phase", { timeout: 600_000 }, async () => {
  const sizes = "--users 10 --users-max 10 --rooms 20 --nodes 3 --seconds 2 --per-minute 30".split(" ");
  const patience = ["failover.suspect_after=60s", "failover.quorum_age_max=60s", "disk.stall_max=60s"].flatMap((it) => ["--set", it]);
  const main = join(import.meta.dirname, "../dist/comparison/users/src/main.js");
  const args = [
    main,
    "--binary",
    process.env["ROOMKEEPER_BIN"]!,
    "--data",
    tmpdir(),
    "--phases",
    "messages,reopen,capacity,kill,rollout",
    ...sizes,
    ...patience,
  ];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  const lines: { label: string; value: number }[] = JSON.parse(`[${stdout.trim().split("\n")}]`);
  const figures = Object.fromEntries(lines.map(({ label, value }) => [label, value]));

  expect(Object.keys(figures)).toHaveLength(lines.length);
  // Nine members get 80 characters each.
  expect(figures["A message to 10, at 2.6 a second: kB on sockets"]).toBeGreaterThan(0.72);
  expect(figures["A message to 10, at 2.6 a second: Raft entries"]).toBeGreaterThan(0);
  expect(figures["Idle, per user and minute: kB on sockets"]).toBeGreaterThan(0);
  expect(figures["Opening again with nothing new: kB on sockets"]).toBeLessThan(figures["Opening on a new device: kB on sockets"]!);
  expect(figures["A rolling restart: connection attempts of a user"]).toBeGreaterThanOrEqual(1);
  for (const event of ["No fault", "A kill, at other nodes", "A kill, at that node", "A rolling restart"]) {
    for (const place of ["open rooms", "inboxes"]) expect(figures[`${event}: slowest message in ${place}, ms`]).toBeGreaterThan(0);
  }
  expect(figures).toHaveProperty(["Capacity: users at a p99 of 250 ms"]);
});
