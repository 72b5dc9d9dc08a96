/** The Rust client's README shows only code that the crate's doctests compile. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";

import { repository } from "./support/program.js";

const CRATE = join(repository, "crates/client");

/** A file's doc comments, without the lines that rustdoc hides in examples. */
function documentationOf(path: string): string {
  const comments = readFileSync(join(CRATE, "src", path), "utf8").matchAll(/^ *\/\/[/!] ?(.*)$/gm);
  const lines = [...comments].map(([, line = ""]) => line);
  return lines.filter((line) => !line.startsWith("# ")).join("\n");
}

test("each example in crates/client/README.md is a doctest", () => {
  const paths = readdirSync(join(CRATE, "src"), { recursive: true, encoding: "utf8" }).filter((path) => path.endsWith(".rs"));
  const documentation = paths.map(documentationOf).join("\n");
  const doctests = [...documentation.matchAll(/```no_run\n(.*?)```/gs)].map(([, code]) => code);
  const examples = [...readFileSync(join(CRATE, "README.md"), "utf8").matchAll(/```rust\n(.*?)```/gs)];
  expect(examples.length).toBeGreaterThan(0);
  for (const [, code] of examples) expect(doctests).toContain(code);
});
