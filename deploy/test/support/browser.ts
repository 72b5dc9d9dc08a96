/** The console in Chromium, in a test's network. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { onTestFinished, vi } from "vitest";

import { launchChromium } from "../../../clients/typescript/test/support/launch.js";
import type { Box } from "./box.js";
import { quote, repository, run } from "./dist.js";

/** Accepts the certificate, signs in and opens the room `lobby`. */
export async function signIn(box: Box, url: string, token: string): Promise<Page> {
  const chromium = (await run(join(repository, "tools/browser.sh"))).trim();
  const launcher = join(box.folder, "chromium");
  writeFileSync(launcher, `#!/bin/sh\nexec ${quote([...box.network.enter, chromium])} "$@"\n`, { mode: 0o755 });
  vi.stubEnv("CHROMIUM", launcher);
  const browser = await launchChromium().finally(() => vi.unstubAllEnvs());
  onTestFinished(() => browser.close());
  const page = await browser.newPage({ ignoreHTTPSErrors: true });
  page.setDefaultTimeout(180_000);
  await page.goto(`${url}/#/rooms/lobby`);
  await page.getByLabel("Token").fill(token);
  await page.locator("button[type=submit]").click();
  return page;
}

/** Sends a message, and waits until it is stored. */
export async function say(page: Page, text: string): Promise<void> {
  await page.getByRole("textbox", { name: /Message to/ }).fill(text);
  await page.keyboard.press("Enter");
  await shows(page, text);
}

export async function shows(page: Page, text: string): Promise<void> {
  await page.locator(".message[data-state=stored]").getByText(text).waitFor();
}
