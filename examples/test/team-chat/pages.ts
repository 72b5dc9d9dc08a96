/** What people do in the team chat's page. */
import axe from "axe-core";
import type { BrowserContextOptions, Locator, Page, WebSocketRoute } from "playwright-core";
import { expect, onTestFinished } from "vitest";
import { picture } from "../../../clients/console/test/chromium.js";
import { launchChromium } from "../../../clients/typescript/test/support/launch.js";
import { PATIENCE_MS } from "../support/program.js";

export const PHONE = { viewport: { width: 390, height: 800 }, hasTouch: true, isMobile: true };
const TARGET_PX = 44;

export const button = (page: Page, name: string | RegExp) => page.getByRole("button", { name, exact: true });
export const link = (page: Page, title: string) =>
  page.locator("nav button", { has: page.locator(".rk-title, .presence + bdi", { hasText: title }) });
export const badge = async (page: Page, title: string) => Number((await link(page, title).locator("mark").allTextContents())[0] ?? 0);
export const thread = (page: Page) => page.getByRole("region", { name: "Thread" });
export const message = (within: Page | Locator, text: string) => within.getByRole("article").filter({ hasText: text });
/** The texts of the rendered messages, which are those near the screen. */
export const texts = async (within: Page | Locator) => (await within.locator(".rk-body").allTextContents()).map((text) => text.trim());

export async function act(page: Page, text: string, action: string): Promise<void> {
  await message(page, text).waitFor();
  await message(page, text).focus();
  await message(page, text).getByRole("button", { name: action }).press("Enter");
}

export async function react(page: Page, text: string, emoji: string): Promise<void> {
  await act(page, text, "React");
  await page.getByRole("menuitem", { name: emoji }).press("Enter");
  await message(page, text).getByRole("button", { name: emoji, pressed: true }).waitFor();
}

export async function choose(page: Page, text: string, item: string): Promise<void> {
  await act(page, text, "More actions");
  await page.getByRole("menuitem", { name: item }).press("Enter");
}

export async function remove(page: Page, text: string): Promise<void> {
  await choose(page, text, "Delete");
  await button(page, "Delete").click();
}

/** Holds the list at its top, as a dragged scrollbar does, until all older pages are loaded. */
export async function scrollToStart(page: Page): Promise<void> {
  const timer = await page.locator(".rk-log").evaluate((log) => window.setInterval(() => log.scrollTo(0, 0)));
  await page.getByText("This is the start").waitFor();
  await page.evaluate((timer) => clearInterval(timer), timer);
}

/** Expects no serious finding of axe-core in either theme. With SCREENSHOTS=FOLDER, it also keeps pictures. */
export async function inspect(page: Page, step: string): Promise<void> {
  if (!(await page.evaluate("'axe' in window"))) await page.evaluate(axe.source);
  for (const colorScheme of ["dark", "light"] as const) {
    await page.emulateMedia({ colorScheme });
    const violations = await page.evaluate<axe.Result[]>("axe.run({ resultTypes: ['violations'] }).then((all) => all.violations)");
    const serious = violations.filter(({ impact }) => impact === "serious" || impact === "critical");
    const findings = serious.flatMap(({ id, nodes }) => nodes.map((node) => `${id}: ${node.html} ${node.failureSummary}`));
    expect.soft(findings, `${step}, ${colorScheme}`).toEqual([]);
  }
  const size = page.viewportSize()!;
  await picture(page, step);
  await page.setViewportSize(size);
}

/** Inspects a step, and expects that a thumb can hit every control. Links within a text are exempt. */
export async function inspectPhone(page: Page, step: string): Promise<void> {
  const small = await page.locator("button, input, select, textarea, a:not(.rk-body a)").evaluateAll(
    (controls, sizeMin) =>
      controls
        .filter((control) => control.checkVisibility({ visibilityProperty: true }))
        .filter((control) => Math.min(control.getBoundingClientRect().width, control.getBoundingClientRect().height) < sizeMin - 0.5)
        .map((control) => control.outerHTML),
    TARGET_PX,
  );
  expect.soft(small, step).toEqual([]);
  await inspect(page, step);
}

const offline = new Set<Page>();
const sockets = new Map<Page, WebSocketRoute>();
const held = new Map<Page, (() => void)[]>();

/** Delays what the page sends until the returned function is called. */
export function holdRequests(page: Page): () => void {
  const requests: (() => void)[] = [];
  held.set(page, requests);
  return () => {
    held.delete(page);
    for (const send of requests) send();
  };
}

/** Chromium's own offline mode leaves open sockets connected. */
export async function goOffline(page: Page): Promise<void> {
  offline.add(page);
  await sockets.get(page)?.close();
  await page.getByText("You are offline").waitFor();
}

export async function goOnline(page: Page): Promise<void> {
  offline.delete(page);
  await page.evaluate(() => dispatchEvent(new Event("online")));
}

export async function say(page: Page, text: string): Promise<void> {
  await page.getByPlaceholder(/^Message /).fill(text);
  await page.keyboard.press("Enter");
}

/** Starts Chromium for one test. `errors` collects what its pages throw. */
export async function openBrowser(origin: string) {
  const browser = await launchChromium();
  onTestFinished(() => browser.close());
  const errors: Error[] = [];
  async function signIn(user: string, node: number, hash = "", device: BrowserContextOptions = {}): Promise<Page> {
    const permissions = ["clipboard-read", "clipboard-write", "notifications"];
    const page = await browser.newPage({ viewport: { width: 1280, height: 800 }, permissions, ...device });
    page.setDefaultTimeout(PATIENCE_MS);
    page.on("pageerror", (error) => errors.push(error)).on("dialog", (dialog) => dialog.accept());
    await page.routeWebSocket(/./, (socket) => {
      if (offline.has(page)) return socket.close();
      sockets.set(page, socket);
      const server = socket.connectToServer();
      socket.onMessage((frame) => {
        const requests = held.get(page);
        if (requests) requests.push(() => server.send(frame));
        else server.send(frame);
      });
    });
    // An offline page must not fall back to HTTP.
    await page.route(/\/v1\/connection/, (route) => route.abort());
    await page.goto(origin + hash);
    await page.getByRole("link", { name: user }).click();
    await page.getByText(`Connected to node ${node}`).waitFor();
    return page;
  }
  return { signIn, errors };
}
