/** What people do in the team chat's page. */
import type { Page, WebSocketRoute } from "playwright-core";
import { onTestFinished } from "vitest";

import { launch } from "../../../console/test/chromium.js";
import { PATIENCE_MS } from "../support/program.js";

export const button = (page: Page, name: string | RegExp) => page.getByRole("button", { name, exact: true });
export const link = (page: Page, title: string) => page.locator("nav .room", { hasText: title });
export const message = (page: Page, text: string) => page.getByRole("article").filter({ hasText: text });
export const texts = async (page: Page) => (await page.locator(".body").allTextContents()).map((text) => text.trim());

const offline = new Set<Page>();
const sockets = new Map<Page, WebSocketRoute>();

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
export async function openBrowser(origin: string): Promise<{ signIn: (user: string, node: number) => Promise<Page>; errors: Error[] }> {
  const browser = await launch();
  onTestFinished(() => browser.close());
  const errors: Error[] = [];
  async function signIn(user: string, node: number): Promise<Page> {
    const page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
    page.setDefaultTimeout(PATIENCE_MS);
    page.on("pageerror", (error) => errors.push(error)).on("dialog", (dialog) => dialog.accept());
    await page.routeWebSocket(/./, (socket) => {
      if (offline.has(page)) return socket.close();
      sockets.set(page, socket);
      socket.connectToServer();
    });
    await page.goto(origin);
    await page.getByRole("link", { name: user }).click();
    await page.getByText(`Connected to node ${node}`).waitFor();
    return page;
  }
  return { signIn, errors };
}
