/** Apps that import packages from npm, and what their author reads when something is missing. */
import { readFileSync } from "node:fs";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { z } from "zod";

import { app, rooms } from "../../clients/app/src/index.js";
import { type AppNode, Project, startNode } from "./support/apps.js";

const PACKAGES = ["zod", "immer", "date-fns", "nanoid", "lodash-es"];

const USES_ALL = `import { app } from "roomkeeper:app";
import { addDays, format } from "date-fns";
import { produce } from "immer";
import { groupBy } from "lodash-es";
import { nanoid } from "nanoid";
import { parse } from "./lib/parse";

export default app({
  on: {
    use: (event, { now }) => ({
      parsed: parse(event),
      produced: produce({ list: [1] }, (draft) => void draft.list.push(2)),
      day: format(addDays(new Date(1798245000000), 7), "EEEE, d MMMM yyyy"),
      id: nanoid(),
      groups: groupBy(["ä", "bb", "c"], "length"),
    }),
  },
});`;

const PARSE = `import { z } from "zod";

export function parse(event: unknown) {
  const schema = z.object({ link: z.url("kein gültiger Link"), count: z.number().default(1) });
  return schema.parse(event);
}`;

const USES_ZOD = `import { app } from "roomkeeper:app";
import { z } from "zod";
const Event = z.object({ type: z.string() });
export default app({ on: { ask: (event) => Event.parse(event).type } });`;

const PLAIN = 'import { app } from "roomkeeper:app";\nexport default app({ on: { ask: () => "ask" } });';

let node: AppNode;

beforeAll(async () => {
  node = await startNode();
});
afterAll(() => node.stop());

test.each(["rolldown", "esbuild"])("common packages run, bundled by %s, and errors name the author's lines", async (bundler) => {
  const project = new Project(bundler, ...PACKAGES);
  project.write(`apps/${bundler}.ts`, USES_ALL);
  project.write("apps/lib/parse.ts", PARSE);
  expect(await node.app(["deploy", project.apps])).toEqual({ code: 0, said: `${bundler} v1 is deployed\n` });
  expect((await node.app(["deploy", project.apps])).said).toContain("runs this code already");

  const { answers } = await node.publish(`${bundler}:a`, { type: "use", link: "https://example.com/a" });
  expect(answers).toEqual([
    {
      parsed: { link: "https://example.com/a", count: 1 },
      produced: { list: [1, 2] },
      day: "Saturday, 2 January 2027",
      id: expect.stringMatching(/^[\w-]{21}$/),
      groups: { 1: ["ä", "c"], 2: ["bb"] },
    },
  ]);

  project.write("apps/lib/parse.ts", PARSE.replace("return schema.parse(event)", "return schema.safeParse(event).data.link"));
  expect(await node.app(["deploy", project.apps])).toEqual({ code: 0, said: `${bundler} v2 is deployed\n` });
  const logsAfterFault = async () => {
    expect(await node.publish(`${bundler}:a`, { type: "use", link: "no link" })).toMatchObject({ error: { code: "invalid" } });
    return (await node.app(["logs", bundler])).said;
  };
  // The first version runs until the node has loaded the second.
  await expect.poll(logsAfterFault).toMatch(new RegExp(`lib/parse.ts:5: TypeError[^]* ${bundler}.ts:11`));
});

test.each([
  ["the bundler", ["zod"], USES_ZOD, {}, "npm install --save-dev rolldown"],
  ["Node.js", ["zod", "rolldown"], USES_ZOD, { PATH: "" }, "install Node.js"],
  ["a package, for rolldown", ["rolldown"], USES_ZOD, {}, "npm install zod"],
  ["a package, for esbuild", ["esbuild"], USES_ZOD, {}, "npm install zod"],
  ["a module of Node.js", ["rolldown"], `import "node:fs";${PLAIN}`, {}, '"node:fs", a module of Node.js'],
])("a deploy says what is missing: %s", async (_, packages, source, env, expected) => {
  const project = new Project(...packages);
  project.write("apps/lacking.ts", source);
  expect(await node.app(["deploy", project.apps], env)).toEqual({ code: 1, said: expect.stringContaining(expected) });
});

test("zod runs in memory too, though it compiles its schemas there", () => {
  const schema = z.object({ link: z.url() });
  const { publish } = rooms({ links: app({ on: { add: (event) => schema.parse(event) } }) });
  expect(publish("links:a", { type: "add", link: "https://example.com" })).toEqual({ link: "https://example.com" });
});

test("imports of types need no bundler", async () => {
  const project = new Project();
  project.write("apps/typed.ts", `import type { A } from "a";\nimport { B } from "b";\nlet unused: A | B;\n${PLAIN}`);
  expect(await node.app(["deploy", project.apps])).toMatchObject({ code: 0 });
});

test("new rooms refuse events after a first deploy failed, until the app is deployed or removed", async () => {
  const project = new Project();
  const ask = (room: string) => node.publish(room, { type: "ask" });
  const refused = { error: { code: "invalid", message: expect.stringContaining("first deploy failed") } };
  await ask("broken:older");
  project.write("apps/broken.ts", "let a: = 1");
  project.write("apps/beside.ts", PLAIN);
  expect(await node.app(["deploy", project.apps])).toMatchObject({ code: 1 });
  expect(await ask("broken:a")).toMatchObject(refused);
  expect(await ask("beside:a")).toMatchObject(refused);
  expect(await ask("broken:older")).toMatchObject({ offsets: [2] });

  expect((await node.app(["remove", "beside"])).said).toContain("its name is free");
  expect(await ask("beside:a")).toMatchObject({ offsets: [1] });
  project.write("apps/broken.ts", PLAIN);
  expect((await node.app(["deploy", `${project.apps}/broken.ts`])).said).toBe("broken v1 is deployed\n");
  expect(await ask("broken:a")).toMatchObject({ offsets: [1], answers: ["ask"] });
});

test("dev deploys an app once what it lacked is installed", async () => {
  const project = new Project("zod");
  project.write("apps/late.ts", USES_ZOD);
  const dev = await startNode("--apps", project.apps);
  onTestFinished(dev.stop);
  await expect.poll(() => readFileSync(dev.log, "utf8")).toMatch(/late is not deployed: .*npm install --save-dev rolldown/);
  expect(await dev.publish("late:a", { type: "ask" })).toMatchObject({ error: { code: "invalid" } });
  project.install("rolldown");
  await expect.poll(() => dev.publish("late:a", { type: "ask" })).toMatchObject({ offsets: [1], answers: ["ask"] });
});
