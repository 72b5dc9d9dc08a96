/** The README's example for Node.js, as a process. Needs `npm run build`. */
import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, it, onTestFinished } from "vitest";
import { allReady, logOf, url } from "./support/nodes.js";

it("the example for Node.js stores its message and exits", async () => {
  await allReady();
  const folder = mkdtempSync(join(tmpdir(), "roomkeeper-readme-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [, example] = /## Node\.js\s+```ts\n(.*?)```/s.exec(readFileSync(new URL("../README.md", import.meta.url), "utf8"))!;
  const program = example!.replace("http://127.0.0.1:7700", url()).replace('"outbox"', JSON.stringify(folder));
  const { stderr } = await promisify(execFile)(process.execPath, ["--input-type=module", "--eval", program], { cwd: import.meta.dirname });
  expect([stderr, await logOf("imports")]).toEqual(["", [{ done: 100 }]]);
});
