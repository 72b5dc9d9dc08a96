/** The team chat behind a strict proxy. SCREENSHOTS=FOLDER keeps pictures. */
import type { Page } from "playwright-core";
import { expect, onTestFinished, test } from "vitest";
import { picture } from "../../../clients/console/test/chromium.js";
import { launchChromium } from "../../../clients/typescript/test/support/launch.js";
import { startNginx } from "../../../clients/typescript/test/support/nginx.js";
import { killNode } from "../../../clients/typescript/test/support/nodes.js";
import type { Team } from "../../team-chat/app/model.js";
import { PATIENCE_MS } from "../support/program.js";
import { say, texts } from "./pages.js";
import { startChat } from "./start.js";

test("eight tabs chat through an nginx that refuses upgrades and buffers, while a node dies", { timeout: 600_000 }, async () => {
  const chat = await startChat(3);
  onTestFinished(chat.stop);
  const team: Team = await (await fetch(`${chat.origin}/api/team`)).json();
  const room = await chat.joinChannel("launch", ...team.users);
  // The page and the nodes share one host, and therefore six connections.
  const proxy = await startNginx(
    team.nodes,
    `if ($http_upgrade) { return 403; }
    location / { proxy_pass ${chat.origin}; }
    location = /api/team { return 200 '${JSON.stringify({ ...team, nodes: ["http://$http_host"] })}'; }
    location /v1/ { proxy_pass http://nodes; proxy_http_version 1.0; proxy_buffering on; proxy_ignore_headers X-Accel-Buffering; }`,
  );
  const browser = await launchChromium();
  onTestFinished(() => browser.close());
  // Tall enough to render all messages.
  const profile = await browser.newContext({ viewport: { width: 900, height: 1400 } });
  profile.setDefaultTimeout(PATIENCE_MS);
  const errors: Error[] = [];
  profile.on("weberror", (error) => errors.push(error.error()));
  const tabs: Page[] = [];
  for (const user of [...team.users, ...team.users]) {
    const tab = await profile.newPage();
    await tab.goto(`${proxy}/?user=${user}#${room}`);
    tabs.push(tab);
  }
  const nodeOf = async (tab: Page) => Number(/\d/.exec(await tab.getByText(/Connected to node \d \(poll\)/).innerText()));
  await Promise.all(tabs.map(nodeOf));

  const sent: string[] = [];
  async function talk(when: string): Promise<void> {
    for (const [n, tab] of tabs.entries()) {
      sent.push(`Tab ${n + 1} ${when}`);
      await say(tab, sent.at(-1)!);
    }
    const log = async (): Promise<string[]> => {
      const { items } = await (await chat.room("ann", "GET", `${room}/messages?from=1`)).json();
      return items.flatMap((item: { data?: { text?: string } }) => item.data?.text ?? []);
    };
    await expect.poll(async () => (await log()).sort(), { interval: 250 }).toEqual([...sent].sort());
    const stored = await log();
    for (const tab of tabs) await expect.poll(() => texts(tab), { interval: 250 }).toEqual(stored);
  }
  await talk("before the failure");
  killNode(team.nodes[(await nodeOf(tabs[0]!)) - 1]!, chat.log);
  await talk("during the failure");
  await Promise.all(tabs.map(nodeOf));
  await picture(tabs.at(-1)!, "team-proxy");
  expect(errors).toEqual([]);
});
