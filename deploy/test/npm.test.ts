/** The npm tarballs in projects outside the checkout, installed as clients/ui/README.md and the tutorial say. */
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { beforeAll, expect, onTestFinished, test } from "vitest";
import { launchChromium } from "../../clients/typescript/test/support/launch.js";
import { enter, invite, saveFiles, take } from "../../examples/test/support/tutorial.js";
import { freePorts } from "../../tools/launcher.js";
import { artifact, DIST, Program, repository, run, scratchFolder } from "./support/dist.js";

const project = scratchFolder();
const tutorial = scratchFolder();
const inProject = (...command: string[]) => run("env", "-C", project, ...command);
const installed = (name: string) => join(project, "node_modules/@roomkeeper", name);

beforeAll(async () => {
  cpSync(join(repository, "examples/chat-react"), project, { recursive: true, filter: (path) => !/\/(node_modules|dist)$/.test(path) });
  const [command = "false"] = /npm install .*/.exec(readFileSync(join(repository, "clients/ui/README.md"), "utf8")) ?? [];
  await inProject("bash", "-c", `${command.replaceAll("PATH/target/dist", DIST)} ${join(DIST, artifact(/^roomkeeper-backend-/))}`);
  await inProject("npm", "install", join(DIST, artifact(/^roomkeeper-app-/)), join(DIST, artifact(/^roomkeeper-ai-/)), "ai@7");
});

test.each(["client", "react", "ui", "app", "ai", "backend"])("@roomkeeper/%s has its licence and every file that it exports", (name) => {
  expect(readFileSync(join(installed(name), "LICENSE"), "utf8")).toBe(readFileSync(join(repository, "LICENSE"), "utf8"));
  const { exports } = JSON.parse(readFileSync(join(installed(name), "package.json"), "utf8"));
  const files = JSON.stringify(exports).match(/\.\/[\w/.]+\.[jt]s/g) ?? ["no exports"];
  expect(files.filter((file) => !existsSync(join(installed(name), file)))).toEqual([]);
});

test.each(["client", "react", "ai", "backend"])("each compiled file of @roomkeeper/%s maps to a source in the package", (name) => {
  const dist = join(installed(name), "dist");
  const files = readdirSync(dist, { recursive: true, encoding: "utf8" });
  // The service worker is a bundle that users copy alone to their site, where a link to a map would be dead.
  const compiled = files.filter((file) => /\.(js|ts)$/.test(file) && file !== "push-worker.js");
  expect(compiled).toContain("index.js");
  for (const map of compiled.map((file) => join(dist, `${file}.map`))) {
    const [source] = JSON.parse(readFileSync(map, "utf8")).sources;
    expect(existsSync(join(dirname(map), source)), `${source} of ${map}`).toBe(true);
  }
});

test("the types compile, and Node.js imports every entry point", async () => {
  await inProject("npm", "run", "check", "--", "--skipLibCheck", "false");
  const imports = [
    "@roomkeeper/client",
    "@roomkeeper/client/node",
    "@roomkeeper/react",
    "@roomkeeper/ui",
    "@roomkeeper/ui/text",
    "@roomkeeper/ai",
    "@roomkeeper/backend",
    "roomkeeper:app",
  ].map((name) => `import "${name}";`);
  await inProject("node", "--import", "@roomkeeper/app/register", "--input-type=module", "--eval", imports.join(""));
});

test("in the tutorial's chat, a user on the development server writes to another on the production build", async () => {
  const checkout = join(tutorial, "roomkeeper");
  const chat = join(tutorial, "my-chat");
  mkdirSync(join(checkout, "target"), { recursive: true });
  symlinkSync(DIST, join(checkout, "target/dist"));
  symlinkSync(join(repository, "examples"), join(checkout, "examples"));
  await run("env", "-C", checkout, "bash", "-euc", take("export REPO") + take("npm install"));
  saveFiles(chat, "chat");

  const start = (commands: string) => {
    const program = new Program(commands, chat);
    onTestFinished(() => program.stop());
    return program;
  };
  await inProject("tar", "-xf", join(DIST, artifact(/\.tar\.gz$/)), "--strip-components=1", "--one-top-level=server");
  const port = await freePorts();
  await start(`env -u ROOMKEEPER_CACHE -C ${project} server/bin/roomkeeper dev --nodes 1 --port ${port}`).says(/Ready: /);
  await run("env", "-C", chat, "npx", "vite", "build");

  const browser = await launchChromium({ "127.0.0.1:7700": `127.0.0.1:${port}` });
  onTestFinished(() => browser.close());
  const open = async (server: string, user: string) => {
    const page = await browser.newPage();
    page.setDefaultTimeout(180_000);
    await page.goto(`${await start(server).says(/Local: +(\S+)/)}?user=${user}`);
    await page.getByRole("heading", { name: "Inbox" }).waitFor();
    await page.getByText("You are offline").waitFor({ state: "detached" });
    return page;
  };
  const ann = await open("npx vite", "ann");
  const bob = await open("npx vite preview", "bob");
  await enter(ann, "New channel", "launch");
  await invite(ann, "bob");
  await enter(ann, "Message", "hello from ann");
  await bob.getByRole("button", { name: "ann: hello from ann" }).click();
  await enter(bob, "Message", "hello from bob");
  for (const page of [ann, bob]) {
    await expect.poll(() => page.locator(".rk-body, article .rk-pending").allInnerTexts()).toEqual(["hello from ann", "hello from bob"]);
  }
});
