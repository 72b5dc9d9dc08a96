/** The shared scenarios in real pages, with the browser's transports and IndexedDB. `restart` loads the page again. */
import type { BrowserContext } from "playwright-core";
import { beforeAll, describe } from "vitest";
import type { Firefox } from "../support/firefox.js";
import { launchChromium, launchFirefox, launchWebKit } from "../support/launch.js";
import { type ScriptedPage, Site } from "../support/site.js";
import type { WebKit } from "../support/webkit.js";
import { TRANSPORTS, testScenarios } from "./player.js";
import type { Subject, SubjectOptions } from "./subject.js";

let site: Site<SubjectOptions, Subject>;

beforeAll(async () => {
  site = await Site.serve(new URL("page.ts", import.meta.url));
  return () => site.close();
});

function testIn(newPage: () => Promise<ScriptedPage>): void {
  // A new tab starts a process, which costs more than most scenarios.
  const idle: ScriptedPage[] = [];
  describe.each(TRANSPORTS)("over %s", (transport) => {
    testScenarios(transport, async () => {
      const page = idle.pop() ?? (await newPage());
      return { start: (options) => site.load(page, options), close: async () => void idle.push(page) };
    });
  });
}

describe("scenarios in Chromium", () => {
  let profile: BrowserContext;
  beforeAll(async () => {
    const browser = await launchChromium();
    profile = await browser.newContext();
    // The test's own limit ends a wait that hangs.
    profile.setDefaultTimeout(0);
    return () => browser.close();
  });
  testIn(() => profile.newPage());
});

describe("scenarios in Firefox", () => {
  let browser: Firefox;
  beforeAll(async () => {
    browser = await launchFirefox();
    return () => browser.close();
  });
  testIn(() => browser.newPage());
});

describe.each(["normal", "private"] as const)("scenarios in %s WebKit", (kind) => {
  let browser: WebKit;
  beforeAll(async () => {
    browser = await launchWebKit(kind);
    return () => browser.close();
  });
  testIn(() => browser.newPage());
});
