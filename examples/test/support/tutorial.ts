/** docs/tutorial.md, as the tests follow it. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";

import { repository } from "./program.js";

const TEXT = readFileSync(join(repository, "docs/tutorial.md"), "utf8");
const FENCE = /^```(\w+)(?: title="([^"]+)")?\n(.*?)^```$/gms;
const BLOCKS = [...TEXT.matchAll(FENCE)].map(([, language = "", file, text = ""]) => ({ language, file, text }));

/** The code that the page shows. */
export const code = BLOCKS.filter(({ language }) => language !== "sh" && language !== "text").map(({ text }) => text);

/** The commands that no test has taken yet. */
export const commands = new Set(BLOCKS.filter(({ language }) => language === "sh").map(({ text }) => text));

/** Takes commands of the page, to run them: the first with `part` in them. */
export function take(part: string): string {
  const found = [...commands].find((text) => text.includes(part));
  if (found === undefined) throw new Error(`docs/tutorial.md: expected further commands with "${part}"`);
  commands.delete(found);
  return found;
}

/** The output that the page shows below a command. */
export function outputOf(command: string): string {
  const next = BLOCKS[BLOCKS.findIndex(({ text }) => text === command) + 1];
  if (next?.language !== "text") throw new Error(`docs/tutorial.md: expected output after ${command}`);
  return next.text;
}

/** Saves the files that the reader writes before the page is first started, or those that add tokens afterwards. */
export function saveFiles(project: string, step: "chat" | "tokens", adapt = (text: string): string => text): void {
  const start = BLOCKS.findIndex(({ text }) => text === "npx vite\n");
  for (const { file, text } of step === "chat" ? BLOCKS.slice(0, start) : BLOCKS.slice(start)) {
    if (file) writeFileSync(join(project, file), adapt(text));
  }
}

/** Types into one of the chat's fields, and presses Enter. */
export async function enter(page: Page, label: string, text: string): Promise<void> {
  const field = page.getByPlaceholder(label);
  await field.fill(text);
  await field.press("Enter");
}

export async function invite(page: Page, user: string): Promise<void> {
  page.once("dialog", (prompt) => prompt.accept(user));
  await page.getByRole("button", { name: "Invite" }).click();
}
