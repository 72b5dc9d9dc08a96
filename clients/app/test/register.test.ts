import { spawnSync } from "node:child_process";
import { expect, test } from "vitest";

test("Node.js finds the module of apps, without a warning", () => {
  const program = 'import * as app from "roomkeeper:app"; console.log(String(app === (await import("@roomkeeper/app"))))';
  const args = ["--import", "@roomkeeper/app/register", "--input-type=module", "--eval", program];
  const { stdout, stderr } = spawnSync(process.execPath, args, { cwd: import.meta.dirname, encoding: "utf8" });
  expect({ stdout, stderr }).toEqual({ stdout: "true\n", stderr: "" });
});
