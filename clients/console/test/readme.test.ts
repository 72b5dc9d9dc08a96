import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { fileURLToPath } from "node:url";

import { build, type Rolldown } from "vite";
import { expect, test } from "vitest";

import { logOf, url } from "../../typescript/test/support/nodes.js";
import { launchChromium } from "../../typescript/test/support/launch.js";

const ENTRY = "readme.tsx";
const PAGE = '<!doctype html><meta charset="utf-8"><div id="root"></div><script type="module" src="/chat.js"></script>';

test("the chat in clients/react/README.md is one", async () => {
  const readme = readFileSync(new URL("../../react/README.md", import.meta.url), "utf8");
  const [, code = ""] = /```tsx\n([^]*?)```/.exec(readme) ?? [];
  const { output } = (await build({
    root: fileURLToPath(new URL("..", import.meta.url)),
    logLevel: "warn",
    plugins: [
      {
        name: "readme",
        resolveId: (id) => (id === ENTRY ? fileURLToPath(new URL(ENTRY, import.meta.url)) : undefined),
        load: (id) => (id.endsWith(ENTRY) ? code.replace("http://127.0.0.1:7700", url(1)) : undefined),
      },
    ],
    build: { write: false, rolldownOptions: { input: ENTRY } },
  })) as Rolldown.RolldownOutput;

  const server = createServer(({ url }, answer) => {
    answer.setHeader("Content-Type", url === "/chat.js" ? "text/javascript" : "text/html");
    answer.end(url === "/chat.js" ? output[0].code : PAGE);
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const browser = await launchChromium();
  try {
    const page = await browser.newPage();
    await page.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`);
    await page.getByRole("heading", { name: "1 here" }).waitFor();
    await page.getByPlaceholder("Message").fill("Hello, world");
    await page.keyboard.press("Enter");
    await page.getByText(/^ann: Hello, world\s*$/).waitFor();
    expect(await logOf("hello")).toEqual(["Hello, world"]);
  } finally {
    await browser.close();
    server.close();
  }
});
