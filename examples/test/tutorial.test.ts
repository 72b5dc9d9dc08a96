/** Follows docs/tutorial.md from top to bottom, with its commands and its files. */
import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";

import { freePorts } from "../../clients/typescript/test/support/cluster.js";
import { isOnDisk, launch, picture } from "../../console/test/chromium.js";
import { PATIENCE_MS, Program, repository } from "./support/program.js";
import { buildDriver, QtWindow } from "./support/qt.js";
import { code, commands, take } from "./support/tutorial.js";

const eventually = { timeout: PATIENCE_MS, interval: 50 };

/** Where the commands run: a copy of the examples, in which they may leave files. */
let folder: string;
let browser: Browser;
/** Of the first node; the pages and the commands mean port 7700. */
let url: string;
/** The shell's `roomkeeper`: that of the tests, with one node, which starts faster, and on ports that are free. */
let roomkeeper: string;
let cluster: Program;
/** A folder with a `python3` that has what the backends import. */
let python: string;
const programs: Program[] = [];

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), "roomkeeper-tutorial-"));
  cpSync(join(repository, "examples"), join(folder, "examples"), { recursive: true, filter: (path) => !path.includes("node_modules") });
  symlinkSync(join(repository, "target"), join(folder, "target"));
  const port = await freePorts();
  url = `http://127.0.0.1:${port}`;
  roomkeeper = `roomkeeper() {
    case $1 in dev) set -- "$@" --nodes 1 --port ${port} ;; room) set -- "$@" --url ${url} ;; esac
    env -u ROOMKEEPER_CACHE ${process.env["ROOMKEEPER_BIN"]} "$@"
  }\n`;
  // Installs packages the first time, which takes a minute.
  python = join(execFileSync(join(repository, "scripts/python.sh"), { encoding: "utf8" }).trim(), "bin");
  browser = await launch(`--host-resolver-rules=MAP 127.0.0.1:7700 127.0.0.1:${port}`);
});

afterAll(async () => {
  await browser.close();
  for (const program of programs) await program.stop();
  rmSync(folder, { recursive: true, force: true });
});

/** Runs commands of the page until the test ends. */
function run(commands: string, where = folder): Program {
  const program = new Program(roomkeeper + commands, where);
  programs.push(program);
  return program;
}

async function startCluster(commands: string): Promise<void> {
  cluster = run(commands);
  await cluster.says(/Ready: /);
}

async function open(address: string, user?: string): Promise<Page> {
  const context = await browser.newContext(user ? { httpCredentials: { username: user, password: `${user}-secret` } } : {});
  context.setDefaultTimeout(PATIENCE_MS);
  const page = await context.newPage();
  await page.goto(address);
  return page;
}

async function say(page: Page, text: string): Promise<void> {
  await page.getByPlaceholder("Message").fill(text);
  await page.keyboard.press("Enter");
}

test("the code on the page is that of the examples", () => {
  const paths = readdirSync(join(folder, "examples"), { recursive: true, encoding: "utf8" }).filter((path) => /\.(html|mjs|py|tsx)$/.test(path));
  const files = paths.map((path) => readFileSync(join(folder, "examples", path), "utf8"));
  expect(code.length).toBeGreaterThan(0);
  for (const text of code) expect(files.some((file) => file.includes(text)), `not in examples/:\n${text}`).toBe(true);
});

test("a chat in plain HTML, with two people and the command line", async () => {
  await startCluster(take("roomkeeper dev"));
  const port = await freePorts();
  const server = run(take("http.server").replace("8000", String(port)));
  await server.says(/Serving/);
  const ann = await open(`http://localhost:${port}`);
  const bob = await open(`http://localhost:${port}/?user=bob`);
  await say(ann, "Hello Bob");
  await bob.getByText("ann: Hello Bob").waitFor();
  await say(bob, "Hello Ann");
  await run(take("room publish")).ends();
  await ann.getByText("bob: Hello Ann").waitFor();
  await ann.getByText("Hello from the shell").waitFor();
  await picture(ann, "tutorial-html");
});

test("the same with React; messages that are written without a cluster survive a reload and arrive once", async () => {
  const [build = "", dev = ""] = take("run dev").split("\n");
  // `make sdk` has built the packages.
  expect(build).toBe("scripts/npm.sh run build");
  const page = await open(await run(dev, repository).says(/Local: +(\S+)/));
  await page.getByText("Hello from the shell").waitFor();
  await say(page, "from React");
  await page.locator("li.stored", { hasText: "from React" }).waitFor();
  await picture(page, "tutorial-react");

  await cluster.stop();
  await page.getByText("No connection.").waitFor();
  await say(page, "in the tunnel");
  await page.locator("li.queued", { hasText: "in the tunnel" }).waitFor();
  await page.getByText("Waiting to be sent: 1").waitFor();
  await expect.poll(() => isOnDisk(page, "in the tunnel"), eventually).toBe(true);
  await page.reload();
  await page.locator("li.queued", { hasText: "in the tunnel" }).waitFor();
  await page.locator("li.stored", { hasText: "from React" }).waitFor();
  await picture(page, "tutorial-offline");

  await startCluster("roomkeeper dev");
  await page.locator("li.stored", { hasText: "in the tunnel" }).waitFor();
  expect(await page.getByText("in the tunnel").count()).toBe(1);

  await say(page, "x".repeat(70_000));
  await page.getByText("Not sent: “xxx").waitFor();
  await picture(page, "tutorial-refused");
  await page.getByRole("button", { name: "Discard" }).click();
  await expect.poll(() => page.locator("li.refused").count(), eventually).toBe(0);
});

test("tokens from a backend in Node.js and one in Python, for pages and for the desktop client", async () => {
  await cluster.stop();
  await startCluster(take("token key"));
  for (const [backend, user] of [["server.mjs", "ann"], ["server.py", "bob"]] as const) {
    const port = String(await freePorts());
    const file = join(folder, "examples/chat-token", backend);
    writeFileSync(file, readFileSync(file, "utf8").replaceAll("3000", port));
    const server = run(`PATH=${python}:$PATH\n${take(backend)}`);
    await server.says(/Open/);
    expect((await fetch(`http://localhost:${port}/session`)).status).toBe(401);
    const page = await open(`http://localhost:${port}`, user);
    await say(page, `signed in by ${backend}`);
    await page.getByText(new RegExp(`${user}: signed in by ${backend}$`, "m")).waitFor();
  }

  await run(take("cmake"), repository).ends();
  await buildDriver();
  const window = new QtWindow(roomkeeper + take("chat-qt --room").replace("chat-qt --room", `chat-qt --url ${url} --room`), folder);
  try {
    await expect.poll(() => window.shown(), eventually).toContain("bob signed in by server.py");
    window.type("Hello from the desktop");
    await expect.poll(() => window.shown().at(-1), eventually).toBe("carol Hello from the desktop");
  } finally {
    await window.close();
  }
});

test("no command on the page is left out here", () => {
  expect([...commands]).toEqual([]);
});
