import { expect, onTestFinished, test, vi } from "vitest";

import { hueOf } from "../src/avatar.js";
import { formatsFor } from "../src/formats.js";

test("a date names its year unless that is the current one", () => {
  vi.useFakeTimers({ now: new Date(2027, 0, 9) });
  onTestFinished(() => void vi.useRealTimers());
  const { briefly } = formatsFor("en");
  expect([2027, 2026].map((year) => briefly(new Date(year, 0, 4).getTime()))).toEqual(["Jan 4", "Jan 4, 2026"]);
});

test("a locale may be written as backends do, and an invalid one means the default", () => {
  const warn = vi.spyOn(console, "warn").mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  for (const locale of ["de_DE", "de_DE.UTF-8"]) expect(formatsFor(locale).size(1536)).toBe("1,5 KiB");
  expect(formatsFor("not a tag").size(1536)).toBe(formatsFor(undefined).size(1536));
  expect(warn).toHaveBeenCalledOnce();
});

test("consecutive ids get distinct colours", () => {
  const hues = [1, 2, 3, 4, 5].map((n) => hueOf(`user${n}`)).sort((one, other) => one - other);
  for (const [index, hue] of hues.slice(1).entries()) expect(hue - hues[index]).toBeGreaterThan(35);
});

test("a sentence joins its last name with a conjunction, unless a count follows", () => {
  const { namesInSentence } = formatsFor("fr");
  expect([2, 5].map((total) => namesInSentence(["Ben", "Cem"], total))).toEqual(["Ben et Cem", "Ben, Cem +3"]);
});
