/** tools/setup.sh and `make browser` on machines that lack tools. `make first-visit` runs the real installation. */
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { repository } from "./support/program.js";

const SYSTEM = ["bash", "cut", "dirname", "env", "flock", "make", "mkdir", "sed", "sort", "uname"];
/** An ordinary user's machine that lacks nothing. Each value is the program's script. */
const COMPLETE: Record<string, string | undefined> = {
  "apt-cache": "echo 'Candidate: 1.0'",
  "apt-get": "",
  cargo: "",
  chromium: "",
  "clang++": "",
  "g++": "",
  id: "echo 1000",
  mold: "",
  node: "echo v26.0.0",
  npm: "",
  rustc: "echo rustc 1.999.0",
  sudo: 'echo "$*" >>"$HOME/sudo.log"; exit 1',
};

/** `undefined` removes a program. The user never gives the password. */
function machine(changes: typeof COMPLETE, variables: Record<string, string> = {}) {
  const home = mkdtempSync(join(tmpdir(), "roomkeeper-setup-"));
  onTestFinished(() => rmSync(home, { recursive: true }));
  const bin = join(home, "bin");
  mkdirSync(bin);
  const paths = execFileSync("bash", ["-c", 'type -P "$@"', "bash", ...SYSTEM], { encoding: "utf8" }).split("\n");
  for (const [at, name] of SYSTEM.entries()) symlinkSync(paths[at]!, join(bin, name));
  for (const [name, script] of Object.entries({ ...COMPLETE, ...changes })) {
    if (script !== undefined) writeFileSync(join(bin, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  }
  const env = { HOME: home, PATH: bin, LIBCLANG_PATH: home, ...variables };
  return (program: string, ...args: string[]) => {
    const { status, stdout, stderr } = spawnSync(program, args, { cwd: repository, env, encoding: "utf8" });
    const log = join(home, "sudo.log");
    return { status, output: stdout + stderr, sudo: existsSync(log) ? readFileSync(log, "utf8").trim().split("\n") : [] };
  };
}

test("a complete machine is asked for nothing, and needs no Python", () => {
  expect(machine({})("tools/setup.sh", "test")).toEqual({ status: 0, output: "", sudo: [] });
});

test("all missing packages take one call of sudo, and a refusal names the command to run", () => {
  const { status, output, sudo } = machine({ "g++": undefined, mold: undefined, npm: undefined })("tools/setup.sh", "test");
  expect(sudo).toEqual(["bash tools/apt-install.sh g++ npm mold"]);
  expect(output).toContain("sudo apt-get install g++ npm\n");
  expect(status).toBe(1);
});

test("the demo starts without its optional packages", () => {
  const { status, sudo } = machine({ mold: undefined, npm: undefined })("tools/setup.sh", "demo");
  expect({ status, sudo }).toEqual({ status: 0, sudo: ["bash tools/apt-install.sh mold npm"] });
});

test("an old Rust is reported before sudo asks for a password", () => {
  const run = machine({ rustc: "echo rustc 1.99.0", "g++": undefined });
  expect(run("tools/setup.sh", "demo")).toEqual({ status: 1, output: expect.stringContaining("Rust 1.99.0 is too old"), sudo: [] });
});

test("a browser that does not start gives way to another Chrome", () => {
  const run = machine({ chromium: "exit 1", "google-chrome": "" });
  expect(run("tools/browser.sh").output).toMatch(/\/google-chrome\n$/);
  expect(run("tools/setup.sh", "test")).toEqual({ status: 0, output: "", sudo: [] });
});

test("a mistyped CHROMIUM is an error, although another browser is there", () => {
  const { status, output } = machine({}, { CHROMIUM: "crome" })("tools/setup.sh", "test");
  expect({ status, output }).toEqual({ status: 1, output: 'CHROMIUM: "crome" is not a browser that starts\n' });
});

test("a missing browser is a visible skip, and fails CI", () => {
  // Without the variable, the search would find a Chrome in this machine's /opt.
  const none = { CHROMIUM: "none" };
  const args = ["--assume-old=quick-programs", "browser"];
  expect(machine({}, none)("make", ...args)).toMatchObject({ status: 0, output: expect.stringMatching(/^Skipped: /m) });
  expect(machine({}, { ...none, CI: "true" })("make", ...args)).toMatchObject({ status: 2 });
});
