/** Each client package, installed outside the checkout, sends a message to the tarball's node and finds it, with a file if it can attach one. */
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { bundleClient } from "../../clients/console/test/bundle.js";
import { launchChromium } from "../../clients/typescript/test/support/launch.js";
import { freePorts } from "../../tools/launcher.js";
import { artifact, DIST, Program, run, scratchFolder } from "./support/dist.js";

const project = scratchFolder();
const inProject = (...command: string[]) => run("env", "-C", project, ...command);
const packaged = (pattern: RegExp) => join(DIST, artifact(pattern));
let url: string;
let node: Program | undefined;

beforeAll(async () => {
  cpSync(join(import.meta.dirname, "programs"), project, { recursive: true });
  writeFileSync(join(project, "package.json"), "{}");
  const packages = ["client", "react", "ai", "app"].map((name) => packaged(new RegExp(`^roomkeeper-${name}-`)));
  await inProject("npm", "install", ...packages, "react@19", "react-dom@19", "vite@8", "ai@7");
  await inProject("tar", "-xf", packaged(/\.tar\.gz$/), "--strip-components=1", "--one-top-level=server");
  const port = await freePorts();
  url = `http://127.0.0.1:${port}`;
  node = new Program(`exec server/bin/roomkeeper dev --nodes 1 --port ${port}`, project);
  await node.says(/Ready: /);
});

// Runs before the folder is deleted. A function that `beforeAll` returns would run after that.
afterAll(() => node?.stop());

test("@roomkeeper/client in Node.js", async () => {
  expect(await inProject("node", "file.mjs", url)).toBe("minutes.txt: sent by Node.js\n");
});

test("@roomkeeper/react in a browser", async () => {
  writeFileSync(join(project, "index.html"), '<div id="root"></div><script type="module" src="/page.mjs"></script>');
  await inProject("npx", "vite", "build");
  const server = new Program("npx vite preview", project);
  onTestFinished(() => server.stop());
  const browser = await launchChromium();
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  page.setDefaultTimeout(180_000);
  await page.goto(`${await server.says(/Local: +(\S+)/)}?url=${url}`);
  await page.getByRole("button", { name: "Send" }).click();
  const link = await page.getByRole("link", { name: "minutes.txt" }).getAttribute("href");
  const response = await fetch(link ?? "no link");
  expect(await response.text()).toBe("sent by React");
});

test("@roomkeeper/ai in Node.js", async () => {
  expect(await inProject("node", "ask.mjs", url)).toBe("found 1\nuser: Where are the minutes?\nassistant: In the drawer.\n");
});

test("@roomkeeper/app runs an app", async () => {
  expect(await inProject("node", "--import", "@roomkeeper/app/register", "app.mjs")).toBe("total 5\n");
});

test("the client that the node serves is built from the sources of the npm package", async () => {
  const served = await fetch(`${url}/sdk/v1/client.js`);
  const isCurrent = (await served.text()) === (await bundleClient());
  expect(isCurrent, "run `make console`, commit the bundles, and build the binary again").toBe(true);
});

test("the Python wheel", async () => {
  await inProject("python3", "-m", "venv", "venv");
  await inProject("venv/bin/pip", "install", packaged(/\.whl$/));
  expect(await inProject("venv/bin/python", "file.py", url)).toBe("minutes.txt: sent by Python\n");
});
