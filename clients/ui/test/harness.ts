/** Starts nodes, a host site and Chromium for one file of tests. SCREENSHOTS=FOLDER keeps pictures. */
import axe from "axe-core";
import { afterAll, beforeAll, expect, onTestFinished } from "vitest";
import { picture } from "../../console/test/chromium.js";
import { startNodes } from "../../typescript/test/support/cluster.js";
import { launchChromium } from "../../typescript/test/support/launch.js";
import { serveSite } from "./site.js";

export const BOB = "auth|bob";
export let nodes: Awaited<ReturnType<typeof startNodes>>;
export let site: Awaited<ReturnType<typeof serveSite>>;
let browser: Awaited<ReturnType<typeof launchChromium>>;

export function setUp(nodeCount: number, settings: Record<string, string> = {}): void {
  beforeAll(async () => {
    [nodes, site, browser] = await Promise.all([startNodes(nodeCount, settings), serveSite(), launchChromium()]);
  });
  afterAll(() => Promise.all([browser.close(), site.close(), nodes.stop()]));
}

export const urlOf = (node) => `http://127.0.0.1:${nodes.port + 10 * (node - 1)}`;

/** Repeats a request that the cluster cannot serve yet. */
export async function call(user, method, path, body?, node = 1) {
  for (;;) {
    const response = await fetch(`${urlOf(node)}/v1/rooms/${path}?user=${encodeURIComponent(user)}`, {
      method,
      body: JSON.stringify(body),
    });
    const reply = await response.json();
    if (response.ok) return reply;
    if (!reply.error.retry) throw new Error(reply.error.message);
    await new Promise((resolve) => setTimeout(resolve, reply.error.retry_after_ms ?? 100));
  }
}

export function create(room, meta, others = [BOB]) {
  return call("ann", "PUT", room, { members: others.map((user) => ({ user })), meta, receipts: true, if_missing: true });
}

export async function post(user, room, data, fields = {}) {
  const id = crypto.randomUUID();
  await call(user, "POST", `${room}/messages`, { messages: [{ id, data, ...fields }] });
  return id;
}

/** React reports a failed hydration, and every other misuse, as an error in the console. So does bare-text.ts. */
export async function open(user, room, { device = {}, expected = /net::ERR_/, ...options } = {}) {
  const page = await browser.newPage({ viewport: { width: 1280, height: 800 }, ...device });
  page.setDefaultTimeout(60_000);
  const errors = [];
  page.on("pageerror", (error) => errors.push(error.message));
  page.on("console", (line) => line.type() === "error" && !expected.test(line.text()) && errors.push(line.text()));
  onTestFinished(async () => {
    await page.close();
    expect(errors).toEqual([]);
  });
  await page.goto(site.addressOf({ user, url: urlOf(1), ...options }, room));
  return page;
}

/** Expects no finding at all. The first heading is the host's task. */
export async function expectAccessible(page) {
  await page.evaluate(`${axe.source}; undefined`);
  const found = await page.evaluate(`axe.run({ rules: { "page-has-heading-one": { enabled: false } } })
    .then(({ violations }) => violations.flatMap(({ id, nodes }) => nodes.map((node) => id + node.html + node.failureSummary)).join())`);
  expect.soft(found).toBe("");
}

export async function inspect(page, step) {
  for (const colorScheme of ["dark", "light"]) {
    await page.emulateMedia({ colorScheme });
    await expectAccessible(page);
  }
  const size = page.viewportSize();
  await picture(page, `ui-${step}`);
  await page.setViewportSize(size);
}
