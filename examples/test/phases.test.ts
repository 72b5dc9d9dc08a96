/** tools/phases.sh decides whether `make test` passes, so a failure must never get lost in it. */
import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";

/** Returns a function that runs the script in a new project, whose targets fail if they are named in `broken`. */
function project() {
  const folder = mkdtempSync(join(tmpdir(), "roomkeeper-phases-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const script = join(folder, "tools/phases.sh");
  cpSync(join(import.meta.dirname, "../../tools/phases.sh"), script);
  writeFileSync(join(folder, "Makefile"), 'build a b c d e:\n\t@echo $@$$SEED >>ran\n\t@$(SAYS_$@)\n\t@test -z "$(filter $@,$(BROKEN))"\n');
  return (flags: string[], broken: string, seed = "1", says = {}) => {
    writeFileSync(join(folder, "ran"), "");
    const env = { PATH: process.env["PATH"], BROKEN: broken, SEED: seed, ...says };
    const { status, stdout } = spawnSync(script, [...flags, "tier", "build", "--", "a,b+c", "d", "e"], { env, encoding: "utf8" });
    const ran = readFileSync(join(folder, "ran"), "utf8").trim().split("\n").sort().join(" ");
    const failed = [...stdout.matchAll(/^(\w+) +\d+ s +\d+ s +FAILED$/gm)].map(([, phase]) => phase);
    const verdicts = stdout.match(/^( {2}held|.* SKIPPED).*/gm)?.map((line) => line.replace(/( +\d+ s)* +/g, " ").trim());
    return { status, ran, failed, verdicts };
  };
}

test.each([
  ["a", "a1 build1 c1"],
  ["c", "a1 b1 build1 c1"],
  ["d", "a1 b1 build1 c1 d1"],
])("a failure of phase %s ends the run after its step", (broken, ran) => {
  expect(project()([], broken)).toEqual({ status: 1, ran, failed: [broken] });
});

test("a run that keeps going reports all failures, and repeats only those with their seed", () => {
  const run = project();
  expect(run(["--only-failed"], "").status).toBe(2);
  expect(run(["--keep-going"], "build")).toEqual({ status: 1, ran: "build1", failed: ["build"] });
  expect(run(["--keep-going"], "a d")).toEqual({ status: 1, ran: "a1 b1 build1 c1 d1 e1", failed: ["a", "d"] });
  expect(run(["--keep-going", "--only-failed"], "", "2")).toEqual({ status: 0, ran: "a1 build1 d1", failed: [] });
});

test("a run ends with the claims of the phases that passed, and marks a skipped one", () => {
  const says = { SAYS_a: "echo Held: one", SAYS_c: "echo Skipped: two", SAYS_d: "echo Held: three" };
  expect(project()([], "d", "1", says).verdicts).toEqual(["c SKIPPED", "held one", "SKIPPED two"]);
});
