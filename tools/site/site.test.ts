/** Opens the site of `make docs` from the disk, as a reader without a network does. `make docs-test` builds it first. */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { Browser, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from "vitest";

import { launchChromium } from "../../clients/typescript/test/support/launch.js";

const SITE = join(import.meta.dirname, "../../target/docs");
const PHONE = { width: 360, height: 740 };

let browser: Browser;
let page: Page;
/** Scripts that threw, files that are missing, and requests to a host. */
let problems: string[];

const open = (path: string) => page.goto(pathToFileURL(join(SITE, path)).href);

beforeAll(async () => {
  if (!existsSync(SITE)) throw new Error(`${SITE} is missing; run \`make docs\` first`);
  browser = await launchChromium();
});
afterAll(() => browser?.close());

beforeEach(async () => {
  problems = [];
  page = await browser.newPage({ offline: true });
  page.setDefaultTimeout(120_000);
  page.on("pageerror", (error) => problems.push(`${page.url()}: ${error.message}`));
  page.on("request", (request) => {
    const url = new URL(request.url());
    if (url.protocol !== "file:" || !existsSync(url)) problems.push(`${page.url()} requests ${url}`);
  });
});
afterEach(async () => {
  await page.close();
  expect(problems).toEqual([]);
});

test("the search finds a section", async () => {
  await open("index.html");
  await page.getByRole("button", { name: "Toggle Searchbar" }).click();
  await page.getByRole("searchbox").pressSequentially("load balancer");
  await page.locator("#mdbook-searchresults").getByRole("link", { name: "Add a load balancer" }).click();
  await page.waitForURL(/\/deployment\.html.*#add-a-load-balancer$/);
});

test("the TypeScript reference has the packages, and its search finds a function", async () => {
  await open("references.html");
  await page.getByRole("link", { name: "All npm packages" }).click();
  for (const name of ["ai", "app", "backend", "client", "react", "ui"]) {
    await page
      .locator(".col-content")
      .getByRole("link", { name: `@roomkeeper/${name}`, exact: true })
      .waitFor();
  }
  await page.getByRole("button", { name: "Search" }).click();
  await page.locator("#tsd-search-input").fill("useWindow");
  await page.locator("#tsd-search-results a").first().click();
  await page.getByRole("heading", { name: "Function useWindow" }).waitFor();
});

test("the Rust reference describes a type", async () => {
  await open("references.html");
  await page.getByRole("main").getByRole("link", { name: "roomkeeper-client" }).click();
  await page.getByRole("link", { name: "Outbox", exact: true }).first().click();
  await page.getByRole("heading", { name: "Struct Outbox" }).waitFor();
});

test("no page of the manual is wider than a phone", { timeout: 1_200_000 }, async () => {
  await page.setViewportSize(PHONE);
  const files = readdirSync(SITE, { recursive: true, encoding: "utf8" });
  const pages = files.filter((file) => file.endsWith(".html") && !/^(api\/|source\/|toc\.html)/.test(file));
  expect(pages).toContain("reference/settings.html");
  for (const path of pages) {
    await open(path);
    // The theme scrolls this element, so the document itself never overflows. Tables and code scroll within it.
    const width = await page.locator("#mdbook-content").evaluate((content) => content.scrollWidth);
    expect.soft(width, path).toBeLessThanOrEqual(PHONE.width);
  }
});
