/** The npm tarballs in a project outside the checkout: the tutorial's React chat, installed as clients/react/README.md says. */
import { cpSync, existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { beforeAll, expect, onTestFinished, test } from "vitest";

import { freePorts } from "../../clients/typescript/test/support/cluster.js";
import { launch } from "../../console/test/chromium.js";
import { artifact, DIST, Program, repository, run, scratchFolder } from "./support/dist.js";

const project = scratchFolder();
const inProject = (...command: string[]) => run("env", "-C", project, ...command);
const installed = (name: string) => join(project, "node_modules/@roomkeeper", name);

beforeAll(async () => {
  cpSync(join(repository, "examples/chat-react"), project, { recursive: true, filter: (path) => !/\/(node_modules|dist)$/.test(path) });
  const [command = "false"] = /npm install .*/.exec(readFileSync(join(repository, "clients/react/README.md"), "utf8")) ?? [];
  await inProject("sh", "-c", command.replaceAll("PATH/target/dist", DIST));
  await inProject("npm", "install", join(DIST, artifact(/^roomkeeper-app-/)), join(DIST, artifact(/^roomkeeper-ai-/)), "ai@6");
});

test.each(["client", "react", "app", "ai"])("@roomkeeper/%s has its licence and every file that it exports", (name) => {
  expect(readFileSync(join(installed(name), "LICENSE"), "utf8")).toBe(readFileSync(join(repository, "LICENSE"), "utf8"));
  const { exports } = JSON.parse(readFileSync(join(installed(name), "package.json"), "utf8"));
  const files = JSON.stringify(exports).match(/\.\/[\w/.]+\.[jt]s/g) ?? ["no exports"];
  expect(files.filter((file) => !existsSync(join(installed(name), file)))).toEqual([]);
});

test.each(["client", "react", "ai"])("each compiled file of @roomkeeper/%s maps to a source in the package", (name) => {
  const dist = join(installed(name), "dist");
  const compiled = readdirSync(dist, { recursive: true, encoding: "utf8" }).filter((file) => /\.(js|ts)$/.test(file));
  expect(compiled).toContain("index.js");
  for (const map of compiled.map((file) => join(dist, `${file}.map`))) {
    const [source] = JSON.parse(readFileSync(map, "utf8")).sources;
    expect(existsSync(join(dirname(map), source)), `${source} of ${map}`).toBe(true);
  }
});

test("the types compile, and Node.js imports every entry point", async () => {
  await inProject("npm", "run", "check", "--", "--skipLibCheck", "false");
  const imports = ["@roomkeeper/client", "@roomkeeper/client/node", "@roomkeeper/react", "@roomkeeper/ai", "roomkeeper:app"].map(
    (name) => `import "${name}";`,
  );
  await inProject("node", "--import", "@roomkeeper/app/register", "--input-type=module", "--eval", imports.join(""));
});

test("one user on the development server chats with another on the production build", async () => {
  const start = (commands: string) => {
    const program = new Program(commands, project);
    onTestFinished(() => program.stop());
    return program;
  };
  await inProject("tar", "-xf", join(DIST, artifact(/\.tar\.gz$/)), "--strip-components=1", "--one-top-level=server");
  const port = await freePorts();
  await start(`env -u ROOMKEEPER_CACHE server/bin/roomkeeper dev --nodes 1 --port ${port}`).says(/Ready: /);
  await inProject("npm", "run", "build");

  const browser = await launch(`--host-resolver-rules=MAP 127.0.0.1:7700 127.0.0.1:${port}`);
  onTestFinished(() => browser.close());
  const open = async (server: string, user: string) => {
    const page = await browser.newPage();
    page.setDefaultTimeout(180_000);
    await page.goto(`${await start(server).says(/Local: +(\S+)/)}?user=${user}`);
    await page.getByPlaceholder("Message").fill(`hello from ${user}`);
    await page.keyboard.press("Enter");
    return page;
  };
  for (const page of [await open("npx vite", "ann"), await open("npx vite preview", "bob")]) {
    await expect
      .poll(() =>
        page
          .locator("li.stored")
          .allInnerTexts()
          .then((texts) => texts.sort()),
      )
      .toEqual(["ann hello from ann", "bob hello from bob"]);
  }
});
