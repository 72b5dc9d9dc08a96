/** The files and folders of `src` are layers. */
import { join } from "node:path";
import { expect, test } from "vitest";

import { findCircles, findUpward, readImports } from "../../typescript/test/support/imports.js";

/** Lowest first. `push/` is above `index.ts`, so a backend that sends no pushes does not load it. */
const LAYERS = [
  "types.ts",
  "errors.ts",
  "input.ts",
  "tokens.ts",
  "hooks.ts",
  "attempt.ts",
  "nodes.ts",
  "users.ts",
  "erasures.ts",
  "requests.ts",
  "backend.ts",
  "index.ts",
  "push/",
  "sender/",
  "dev.ts",
  "cli.ts",
];

const IMPORTS = readImports(join(import.meta.dirname, "../src"));
const levelOf = (file: string) => LAYERS.findIndex((layer) => file.startsWith(layer));

test("every file is in a layer", () => {
  expect([...IMPORTS.keys()].filter((file) => levelOf(file) < 0)).toEqual([]);
});

test("no file imports from a higher layer", () => {
  expect(findUpward(IMPORTS, levelOf)).toEqual([]);
});

test("no files import each other in a circle", () => {
  expect(findCircles(IMPORTS)).toEqual([]);
});
