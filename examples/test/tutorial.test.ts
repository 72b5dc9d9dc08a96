/** Follows docs/tutorial.md from top to bottom, with its commands and its files. */
import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { isOnDisk, picture } from "../../clients/console/test/chromium.js";
import { launchChromium } from "../../clients/typescript/test/support/launch.js";
import { freePorts } from "../../tools/launcher.js";
import { PATIENCE_MS, Program, repository } from "./support/program.js";
import { buildDriver, QtWindow } from "./support/qt.js";
import { code, commands, enter, invite, outputOf, saveFiles, take } from "./support/tutorial.js";
import { act, badge, link, react, texts, thread } from "./team-chat/pages.js";

const eventually = { timeout: PATIENCE_MS, interval: 50 };
/** Starts the cluster without tokens. */
const DEV = take("roomkeeper dev");

/** Contains `folder`, `project` and the chat's key. */
let parent: string;
/** The reader's `my-chat`, the address of its page, and the port of its backend. */
let project: string;
let site: string;
let backendPort: number;
let ann: Page;
let bob: Page;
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
  parent = mkdtempSync(join(tmpdir(), "roomkeeper-tutorial-"));
  folder = join(parent, "roomkeeper");
  project = join(parent, "my-chat");
  cpSync(join(repository, "examples"), join(folder, "examples"), { recursive: true, filter: (path) => !path.includes("node_modules") });
  symlinkSync(join(repository, "target"), join(folder, "target"));
  const port = await freePorts();
  url = `http://127.0.0.1:${port}`;
  roomkeeper = `roomkeeper() {
    case $1 in dev) set -- "$@" --nodes 1 --port ${port} ;; room) set -- "$@" --url ${url} ;; esac
    env -u ROOMKEEPER_CACHE ${process.env["ROOMKEEPER_BIN"]} "$@"
  }\n`;
  // Installs packages the first time, which takes a minute.
  python = join(execFileSync(join(repository, "tools/python.sh"), { encoding: "utf8" }).trim(), "bin");
  browser = await launchChromium({ "127.0.0.1:7700": `127.0.0.1:${port}` });
});

afterAll(async () => {
  await browser.close();
  for (const program of programs) await program.stop();
  rmSync(parent, { recursive: true, force: true });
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

/** Runs a command, and compares its output with the page's, apart from ids, times and the widths of columns. */
async function expectOutput(command: string): Promise<void> {
  const normalise = (text: string) =>
    text
      .replace(/[\da-f]{8}-[\da-f-]{27}/g, "ID")
      .replace(/(\d{4}-\d\d-\d\d[T ])?\d\d:\d\d[\d:.Z]*/g, "TIME")
      .replace(/ +/g, " ");
  const program = run(command);
  await program.ends();
  expect(normalise(program.output)).toBe(normalise(outputOf(command)));
}

const say = (page: Page, text: string) => enter(page, "Message", text);
const button = (page: Page, name: string) => page.getByRole("button", { name });
const message = (page: Page, state: "stored" | "queued", text: string) =>
  page.getByRole("article").filter({ hasText: text, [state === "queued" ? "has" : "hasNot"]: page.getByText("Waiting to be sent") });
const withBackendPort = (text: string) => text.replace("3001", String(backendPort));

test("the code on the page is that of the examples", () => {
  const paths = readdirSync(join(folder, "examples"), { recursive: true, encoding: "utf8" }).filter((path) =>
    /\.(html|m?js|py|tsx?)$/.test(path),
  );
  const files = paths.map((path) => readFileSync(join(folder, "examples", path), "utf8"));
  expect(code.length).toBeGreaterThan(0);
  for (const text of code)
    expect(
      files.some((file) => file.includes(text)),
      `not in examples/:\n${text}`,
    ).toBe(true);
});

test("a private channel from the command line", async () => {
  await startCluster(DEV);
  await run(take("room create")).ends();
  await expectOutput(take("room inbox"));
});

test("the page's files make a project that shows the inbox", async () => {
  // The workspace's packages stand in for the installed ones. deploy/test/npm.test.ts runs the same commands with the real npm.
  expect(take("dist-npm")).toBe("make dist-npm\n");
  symlinkSync(join(repository, "node_modules"), join(parent, "node_modules"));
  await run(`npm() { :; }\n${take("export REPO")}${take("npm install")}`).ends();
  backendPort = await freePorts();
  saveFiles(project, "chat", withBackendPort);

  site = await run(take("npx vite"), project).says(/Local: +(\S+)/);
  ann = await open(site);
  bob = await open(`${site}?user=bob`);
  await button(ann, "You: Welcome, Bob").waitFor();
  await button(bob, "Ann: Welcome, Bob 1").waitFor();
});

test("a new channel reaches the inbox of an invited user, who reads it", async () => {
  await enter(ann, "New channel", "two words");
  await ann.getByRole("alert").waitFor();
  await enter(ann, "New channel", "launch");
  await say(ann, "Shall we ship on Friday?");
  await message(ann, "stored", "Friday").waitFor();
  expect(await link(bob, "launch").count()).toBe(0);

  await invite(ann, "bob");
  await button(bob, "Ann: Shall we ship on Friday? 1").click();
  await expect.poll(() => badge(bob, "launch")).toBe(0);
  expect(await button(bob, "Invite").count()).toBe(0);
});

test("a reaction and a reply belong to their message, and the reaction can be taken back", async () => {
  await react(bob, "Friday", "👍");
  await button(ann, "👍 1").waitFor();
  await act(bob, "Friday", "Reply in thread");
  await enter(bob, "Reply", "Yes, the tests pass");
  await button(ann, "1 reply").click();
  await expect.poll(() => texts(thread(ann).getByRole("log")), eventually).toEqual(["Yes, the tests pass"]);
  expect(await texts(ann.getByRole("log", { name: "Messages" }))).toEqual(["Shall we ship on Friday?"]);
  await expectOutput(take("room read"));
  await picture(bob, "tutorial-react");
  if (process.env["SCREENSHOTS"]) {
    // The picture at the top of the page.
    await bob.setViewportSize({ width: 1100, height: 400 });
    await bob.screenshot({ path: join(process.env["SCREENSHOTS"], "tutorial.png") });
  }

  for (const page of [ann, bob]) await button(page, "Close thread").click();
  await button(bob, "👍 1").click();
  await button(ann, "👍 1").waitFor({ state: "detached" });
});

test("a removed user loses the channel and its cached messages", async () => {
  await expect.poll(() => isOnDisk(bob, "Friday"), eventually).toBe(true);
  await run(take("room revoke")).ends();
  await expect.poll(() => link(bob, "launch").count(), eventually).toBe(0);
  await expect.poll(() => isOnDisk(bob, "Friday"), eventually).toBe(false);
});

test("messages that are written without a cluster survive a reload and arrive once", async () => {
  await cluster.stop();
  await ann.getByText("You are offline").waitFor();
  await say(ann, "in the tunnel");
  await message(ann, "queued", "in the tunnel").waitFor();
  await expect.poll(() => isOnDisk(ann, "in the tunnel"), eventually).toBe(true);
  // The inbox is saved separately.
  await expect.poll(() => isOnDisk(ann, '"name":"group:launch"'), eventually).toBe(true);
  await ann.reload();
  await message(ann, "queued", "in the tunnel").waitFor();
  await message(ann, "stored", "Friday").waitFor();
  await picture(ann, "tutorial-offline");

  await startCluster(DEV);
  await message(ann, "stored", "in the tunnel").waitFor();
  expect(await ann.getByRole("log").getByText("in the tunnel").count()).toBe(1);
});

test("with tokens, the sign-in names the user, who still creates channels and invites others", async () => {
  for (const page of [ann, bob]) await page.close();
  await cluster.stop();
  await startCluster(take("token key"));
  saveFiles(project, "tokens", withBackendPort);
  await run(take("node server.mjs")).says(/ready/);
  expect((await fetch(`${site}session`)).status).toBe(401);
  await expect.poll(async () => (await fetch(`${site}src/client.ts`)).text(), eventually).toContain("/session");

  ann = await open(site, "ann");
  bob = await open(`${site}?user=ann`, "bob");
  await link(ann, "launch").waitFor();
  await link(bob, "general").waitFor();
  expect(await link(bob, "launch").count()).toBe(0);
  await enter(bob, "New channel", "lunch");
  await invite(bob, "ann");
  await say(bob, "Soup?");
  await button(ann, "Bob: Soup? 1").click();
  await react(ann, "Soup?", "👍");
  await button(bob, "👍 1").waitFor();
});

test("a chat in plain HTML, with two people", async () => {
  for (const page of [ann, bob]) await page.close();
  await cluster.stop();
  await startCluster(DEV);
  const port = await freePorts();
  await run(take("http.server").replace("8000", String(port))).says(/Serving/);
  ann = await open(`http://localhost:${port}`);
  bob = await open(`http://localhost:${port}/?user=bob`);
  await say(ann, "Hello Bob");
  await bob.getByText("ann: Hello Bob").waitFor();
  await say(bob, "Hello Ann");
  await ann.getByText("bob: Hello Ann").waitFor();
  await picture(ann, "tutorial-html");
});

test("the plain page gets tokens from a backend in Node.js and one in Python", async () => {
  await cluster.stop();
  await startCluster(take("token key"));
  for (const [backend, user] of [
    ["server.mjs", "ann"],
    ["server.py", "bob"],
  ] as const) {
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
});

test("the desktop client joins with a token from the command line", async () => {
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
